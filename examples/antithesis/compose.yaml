# An Antithesis suite for a primary and its backup. See docs/guides/antithesis.md.
name: primary-backup

services:
  backup:
    image: store
    volumes: [backup:/data]
  primary:
    image: store
    volumes: [primary:/data]
    environment:
      BACKUP: backup
      BUG: ${BUG:-}
  workload:
    image: workload
    depends_on: [primary, backup]

volumes:
  backup:
  primary:
