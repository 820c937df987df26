services:
  web:
    ports: !reset []
