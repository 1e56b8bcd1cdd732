# Three nodes of the parking lot on one host. docs/service.md explains this file.
---
x-node: &node
  build:
    context: ../..
    dockerfile: examples/kubernetes/Dockerfile
  environment:
    RUST_LOG: warn
    UNISONO_NET: 10.21.0.0/24
    UNISONO_OWN_PORT: "4871"
    UNISONO_FOUNDING_MIN_NODES: "2"
    UNISONO_STORAGE_DATA_DIR: /data
    UNISONO_KEYS: ${UNISONO_KEYS:?set it in .env}
    UNISONO_KEY_MODE: require
    UNISONO_TOKEN: ${UNISONO_TOKEN:?set it in .env}
  restart: unless-stopped
  stop_grace_period: 30s

services:
  larry:
    <<: *node
    command: node larry --no-stdin --quiet --partition majority --inspector 0.0.0.0:4869
    volumes: ["larry:/data"]
    ports: ["127.0.0.1:4869:4869"]
  gary:
    <<: *node
    command: node gary --no-stdin --quiet --partition majority --inspector 0.0.0.0:4869
    volumes: ["gary:/data"]
  harry:
    <<: *node
    command: node harry --no-stdin --quiet --partition majority --inspector 0.0.0.0:4869
    volumes: ["harry:/data"]

volumes:
  larry:
  gary:
  harry:

networks:
  default:
    ipam:
      config:
        - subnet: 10.21.0.0/24
