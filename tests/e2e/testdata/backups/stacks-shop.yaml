# Production's backups for stacks.yaml.
volumes:
  data: {x-orch: {backup: {to: offsite, dump: postgres}}}
  notes: {x-orch: {backup: {to: offsite}}}
  files: {x-orch: {backup: {to: offsite}}}
