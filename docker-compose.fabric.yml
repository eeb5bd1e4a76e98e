# Three stock NATS servers, and three nodes that run over them as a fabric. The nodes open no client
# port: they, the commands and your programs all connect to NATS.
#
#   docker compose -f docker-compose.fabric.yml up --build --wait
#   docker compose -f docker-compose.fabric.yml run --rm cli cluster status
#   docker compose -f docker-compose.fabric.yml kill nats1
#   docker compose -f docker-compose.fabric.yml run --rm cli topic create orders
#   docker compose -f docker-compose.fabric.yml down            # keeps the data; -v removes it
#
# From the host, NATS is at nats://127.0.0.1:4222 and the console at http://127.0.0.1:8222. Neither NATS
# nor the cluster asks for a login, so ports are published on loopback only. docs/operating/fabric.md
# shows how to secure both.
#
# The image quorate is built from this repository and is in no registry, so no service may pull it.
name: quorate-fabric

services:
  nats1:
    image: nats:2-alpine
    entrypoint: ["nats-server"]
    command: ["--name", "nats1", "--port", "4222", "--http_port", "8232", "--cluster_name", "fabric", "--cluster", "nats://0.0.0.0:6222", "--routes", "nats://nats2:6223,nats://nats3:6224", "--no_advertise"]
    ports:
      - "127.0.0.1:4222:4222"
    healthcheck:
      test: ["CMD", "wget", "-q", "-O", "/dev/null", "http://127.0.0.1:8232/healthz"]
      interval: 2s
      timeout: 5s
      retries: 30
    restart: unless-stopped

  nats2:
    image: nats:2-alpine
    entrypoint: ["nats-server"]
    command: ["--name", "nats2", "--port", "4223", "--http_port", "8233", "--cluster_name", "fabric", "--cluster", "nats://0.0.0.0:6223", "--routes", "nats://nats1:6222,nats://nats3:6224", "--no_advertise"]
    ports:
      - "127.0.0.1:4223:4223"
    healthcheck:
      test: ["CMD", "wget", "-q", "-O", "/dev/null", "http://127.0.0.1:8233/healthz"]
      interval: 2s
      timeout: 5s
      retries: 30
    restart: unless-stopped

  nats3:
    image: nats:2-alpine
    entrypoint: ["nats-server"]
    command: ["--name", "nats3", "--port", "4224", "--http_port", "8234", "--cluster_name", "fabric", "--cluster", "nats://0.0.0.0:6224", "--routes", "nats://nats1:6222,nats://nats2:6223", "--no_advertise"]
    ports:
      - "127.0.0.1:4224:4224"
    healthcheck:
      test: ["CMD", "wget", "-q", "-O", "/dev/null", "http://127.0.0.1:8234/healthz"]
      interval: 2s
      timeout: 5s
      retries: 30
    restart: unless-stopped

  # Runs once: writes the plan of the cluster and formats the volume of each node from it. A volume
  # that is lost later is never formatted again, because its node must not forget what it promised.
  format:
    image: quorate
    pull_policy: never
    build: .
    entrypoint: ["/bin/sh", "-euc"]
    command:
      - |
        if [ -f /plan/plan.json ]; then exit 0; fi
        if [ ! -f /plan/new.json ]; then
          quorate server format --new-plan /plan/new.json --nodes n1:4222,n2:4222,n3:4222
        fi
        for node in n1 n2 n3; do
          if [ ! -d /data/$$node/quorate ]; then
            quorate server format --plan /plan/new.json --node $$node --data /data/$$node/quorate
          fi
        done
        mv /plan/new.json /plan/plan.json
    volumes:
      - plan:/plan
      - n1:/data/n1
      - n2:/data/n2
      - n3:/data/n3

  # Each node tries a different NATS server first, so that the loss of one server interrupts only one node.
  n1:
    image: quorate
    pull_policy: never
    command: ["server", "start", "--data", "/data/n1/quorate", "--fabric", "nats://nats1:4222,nats://nats2:4223,nats://nats3:4224", "--insecure", "--http", "0.0.0.0:8222"]
    depends_on:
      format:
        condition: service_completed_successfully
      nats1:
        condition: service_healthy
    volumes:
      - n1:/data/n1
    ports:
      - "127.0.0.1:8222:8222"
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
    command: ["server", "start", "--data", "/data/n2/quorate", "--fabric", "nats://nats2:4223,nats://nats3:4224,nats://nats1:4222", "--insecure", "--http", "0.0.0.0:8223"]
    depends_on:
      format:
        condition: service_completed_successfully
      nats2:
        condition: service_healthy
    volumes:
      - n2:/data/n2
    ports:
      - "127.0.0.1:8223:8223"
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
    command: ["server", "start", "--data", "/data/n3/quorate", "--fabric", "nats://nats3:4224,nats://nats1:4222,nats://nats2:4223", "--insecure", "--http", "0.0.0.0:8224"]
    depends_on:
      format:
        condition: service_completed_successfully
      nats3:
        condition: service_healthy
    volumes:
      - n3:/data/n3
    ports:
      - "127.0.0.1:8224:8224"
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
      QUORATE_FABRIC: nats://nats1:4222,nats://nats2:4223,nats://nats3:4224
    volumes:
      - plan:/plan:ro

volumes:
  plan:
  n1:
  n2:
  n3:
