# The open cluster of docker-compose.cluster.yml with a continuous backup, an S3 server for it, and a standby of one
# node. These commands destroy the cluster, and go on at the standby:
#
#   export COMPOSE_FILE=docker-compose.standby.yml
#   docker compose up --build --wait
#   docker compose run --rm cli topic create orders
#   docker compose stop journal
#   docker compose rm --stop --force n1 n2 n3 standby
#   docker compose up --wait takeover
#   docker compose exec takeover quorate topic ls
#   docker compose --profile takeover down -v
#
# In real use, the bucket and the standby are at other sites. docs/operating/second-site.md has the runbooks.
name: quorate-standby

include:
  - docker-compose.cluster.yml

services:
  # Its port is not published, so its login need not be secret.
  bucket:
    image: rclone/rclone:1
    entrypoint: ["/bin/sh", "-euc", "mkdir -p /data/acme; exec rclone serve s3 /data --addr :9000 --auth-key example,example-secret"]
    volumes:
      - bucket:/data
    restart: unless-stopped

  journal:
    image: quorate
    pull_policy: never
    command: ["backup", "create", "s3://acme/prod", "--every", "5s", "--keep", "14d", "--server", "n1:4222,n2:4223,n3:4224"]
    environment:
      AWS_ENDPOINT_URL_S3: http://bucket:9000
      AWS_ACCESS_KEY_ID: example
      AWS_SECRET_ACCESS_KEY: example-secret
      AWS_EC2_METADATA_DISABLED: "true"
    # Compose stops this service before those that it depends on, so it can store a last point.
    depends_on:
      bucket:
        condition: service_started
      n1:
        condition: service_healthy
      n2:
        condition: service_healthy
      n3:
        condition: service_healthy
    # It is healthy once the bucket has a backup.
    healthcheck:
      test: ["CMD-SHELL", "quorate backup ls s3://acme/prod"]
      interval: 10s
      timeout: 30s
      retries: 12
    # The last point may take 25 seconds.
    stop_grace_period: 40s
    restart: unless-stopped
    init: true

  standby:
    image: quorate
    pull_policy: never
    command: ["server", "format", "--standby", "--backup", "s3://acme/prod", "--data", "/data/n1/quorate"]
    environment:
      AWS_ENDPOINT_URL_S3: http://bucket:9000
      AWS_ACCESS_KEY_ID: example
      AWS_SECRET_ACCESS_KEY: example-secret
      AWS_EC2_METADATA_DISABLED: "true"
    depends_on:
      journal:
        condition: service_healthy
    volumes:
      - standby:/data/n1
    restart: unless-stopped
    init: true

  # Formats the standby's volume as a new cluster of one node, unless it has done so before, and runs that node.
  # It fails while the standby runs.
  takeover:
    image: quorate
    pull_policy: never
    profiles: ["takeover"]
    entrypoint: ["/bin/sh", "-euc"]
    command:
      - |
        cd /data/n1
        if [ ! -d quorate ]; then
          rm -f plan.json
          quorate server format --new-plan plan.json --backup s3://acme/prod --nodes takeover:4222
          quorate server format --plan plan.json --node n1 --backup s3://acme/prod --data quorate
        fi
        exec quorate server start --data quorate --listen 0.0.0.0:4222 --advertise takeover:4222 --insecure
    environment:
      AWS_ENDPOINT_URL_S3: http://bucket:9000
      AWS_ACCESS_KEY_ID: example
      AWS_SECRET_ACCESS_KEY: example-secret
      AWS_EC2_METADATA_DISABLED: "true"
    volumes:
      - standby:/data/n1
    healthcheck:
      test: ["CMD-SHELL", "node -e \"fetch('http://127.0.0.1:8222/readyz').then(r => process.exit(r.ok ? 0 : 1), () => process.exit(1))\""]
      interval: 2s
      timeout: 5s
      retries: 60
    stop_grace_period: 25s
    init: true

volumes:
  bucket:
  standby:
