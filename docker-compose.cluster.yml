# Three nodes of one cluster on a private network, each with its own volume.
#
#   docker compose -f docker-compose.cluster.yml up --build --wait
#   docker compose -f docker-compose.cluster.yml run --rm cli cluster status
#   docker compose -f docker-compose.cluster.yml kill n1
#   docker compose -f docker-compose.cluster.yml run --rm cli cluster status
#   docker compose -f docker-compose.cluster.yml down            # keeps the data; -v removes it
#
# That cluster is open (--insecure), so ports are published on loopback only. For a locked cluster
# with TLS, set QUORATE_SECURE at the first start. The volumes remember it. The service admin then
# creates an admin, here ada, and prints its credentials file:
#
#   QUORATE_SECURE=true docker compose -f docker-compose.cluster.yml up --build --wait
#   (umask 077; set -C; docker compose -f docker-compose.cluster.yml run --rm -T admin ada > ada.json)
#   docker compose -f docker-compose.cluster.yml run --rm cli cluster status --plan /plan/plan.json
#
# Clients connect to the leader they need by its own name: to use a client library or ada.json from
# the host, let n1, n2 and n3 lead to 127.0.0.1 in /etc/hosts. That includes Kafka clients, whose
# bootstrap servers are n1:9092,n2:9093,n3:9094.
#
# The image is built from this repository and is in no registry, so no service may pull it.
name: quorate

services:
  # Runs once: writes the plan of the cluster and formats the volume of each node from it. A volume
  # that is lost later is never formatted again, because its node must not forget what it promised.
  format:
    image: quorate
    pull_policy: never
    build: .
    environment:
      SECURE: "${QUORATE_SECURE:-false}"
    entrypoint: ["/bin/sh", "-euc"]
    command:
      - |
        case "$$SECURE" in
          true | 1) secure=--secure ;;
          false | 0) secure= ;;
          *) echo "QUORATE_SECURE must be true or false, not $$SECURE" >&2; exit 2 ;;
        esac
        is_locked() { grep -q '"locked": true' "$$1"; }
        for plan in /plan/new.json /plan/plan.json; do
          if [ -n "$$secure" ] && [ -f $$plan ] && ! is_locked $$plan; then
            echo "the volumes hold an open cluster, and QUORATE_SECURE does not convert it; down -v removes it with all its data" >&2
            exit 1
          fi
        done
        if [ -f /plan/plan.json ]; then exit 0; fi
        if [ ! -f /plan/new.json ]; then
          quorate server format --new-plan /plan/new.json $$secure --nodes n1:4222,n2:4223,n3:4224
        fi
        for node in n1 n2 n3; do
          if [ ! -d /data/$$node/quorate ]; then
            quorate server format --plan /plan/new.json --node $$node --data /data/$$node/quorate
          fi
          if is_locked /plan/new.json; then touch /data/$$node/secure; fi
        done
        mv /plan/new.json /plan/plan.json
    volumes:
      - plan:/plan
      - n1:/data/n1
      - n2:/data/n2
      - n3:/data/n3

  n1:
    image: quorate
    pull_policy: never
    entrypoint: ["/bin/sh", "-euc", "[ -f /data/n1/secure ] || export QUORATE_INSECURE=true; exec quorate \"$$@\"", "quorate"]
    command: ["server", "start", "--data", "/data/n1/quorate", "--listen", "0.0.0.0:4222", "--advertise", "n1:4222", "--http", "0.0.0.0:8222", "--kafka-listen", "0.0.0.0:9092", "--kafka-advertise", "n1:9092"]
    depends_on:
      format:
        condition: service_completed_successfully
    volumes:
      - n1:/data/n1
    ports:
      - "127.0.0.1:4222:4222"
      - "127.0.0.1:8222:8222"
      - "127.0.0.1:9092:9092"
    # The health check goes through a shell, because Podman 4.3 splits the arguments of a CMD at their spaces.
    healthcheck:
      test: ["CMD-SHELL", "node -e \"fetch('http://127.0.0.1:8222/readyz').then(r => process.exit(r.ok ? 0 : 1), () => process.exit(1))\""]
      interval: 2s
      timeout: 5s
      retries: 30
    stop_grace_period: 25s
    restart: unless-stopped
    init: true

  n2:
    image: quorate
    pull_policy: never
    entrypoint: ["/bin/sh", "-euc", "[ -f /data/n2/secure ] || export QUORATE_INSECURE=true; exec quorate \"$$@\"", "quorate"]
    command: ["server", "start", "--data", "/data/n2/quorate", "--listen", "0.0.0.0:4223", "--advertise", "n2:4223", "--http", "0.0.0.0:8223", "--kafka-listen", "0.0.0.0:9093", "--kafka-advertise", "n2:9093"]
    depends_on:
      format:
        condition: service_completed_successfully
    volumes:
      - n2:/data/n2
    ports:
      - "127.0.0.1:4223:4223"
      - "127.0.0.1:8223:8223"
      - "127.0.0.1:9093:9093"
    healthcheck:
      test: ["CMD-SHELL", "node -e \"fetch('http://127.0.0.1:8223/readyz').then(r => process.exit(r.ok ? 0 : 1), () => process.exit(1))\""]
      interval: 2s
      timeout: 5s
      retries: 30
    stop_grace_period: 25s
    restart: unless-stopped
    init: true

  n3:
    image: quorate
    pull_policy: never
    entrypoint: ["/bin/sh", "-euc", "[ -f /data/n3/secure ] || export QUORATE_INSECURE=true; exec quorate \"$$@\"", "quorate"]
    command: ["server", "start", "--data", "/data/n3/quorate", "--listen", "0.0.0.0:4224", "--advertise", "n3:4224", "--http", "0.0.0.0:8224", "--kafka-listen", "0.0.0.0:9094", "--kafka-advertise", "n3:9094"]
    depends_on:
      format:
        condition: service_completed_successfully
    volumes:
      - n3:/data/n3
    ports:
      - "127.0.0.1:4224:4224"
      - "127.0.0.1:8224:8224"
      - "127.0.0.1:9094:9094"
    healthcheck:
      test: ["CMD-SHELL", "node -e \"fetch('http://127.0.0.1:8224/readyz').then(r => process.exit(r.ok ? 0 : 1), () => process.exit(1))\""]
      interval: 2s
      timeout: 5s
      retries: 30
    stop_grace_period: 25s
    restart: unless-stopped
    init: true

  cli:
    image: quorate
    pull_policy: never
    profiles: ["cli"]
    environment:
      QUORATE_SERVER: nats://n1:4222,nats://n2:4223,nats://n3:4224
    volumes:
      - plan:/plan:ro

  # Creates the admin that its argument names, and prints that user's credentials file.
  admin:
    image: quorate
    pull_policy: never
    profiles: ["cli"]
    entrypoint: ["/bin/sh", "-euc", "quorate user add \"$$1\" --role admin --plan /plan/plan.json --server n1:4222,n2:4223,n3:4224 --out /tmp/admin.json > /dev/null; cat /tmp/admin.json", "admin"]
    command: ["admin"]
    volumes:
      - plan:/plan:ro

volumes:
  plan:
  n1:
  n2:
  n3:
