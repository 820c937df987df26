# A mirror that has each further kind of record.
services:
  db:
    image: ${PROBE_IMAGE}
    volumes: ["tables:/var/lib/mysql"] # so the mirror syncs its directories
    deploy: {update_config: {monitor: 0s}}

  # The second copy's node cannot get this image.
  tool:
    image: 127.0.0.1:9/absent
    volumes: ["tables:/data:ro"]
    deploy: {replicas: 0}

volumes:
  tables:
    x-orch: {copies: 2, size: "${SIZE:-320m}", flush: self}
