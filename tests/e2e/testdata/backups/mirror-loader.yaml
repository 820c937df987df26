# Mirrors for the volumes of loader.yaml.
volumes:
  data: {x-orch: {copies: "${DATA:-2}", size: 320m, flush: self, backup: {to: offsite, dump: postgres}}}
  wal: {x-orch: {copies: 2, size: 320m, flush: self}}
  notes: {x-orch: {copies: 2, size: 320m}}
