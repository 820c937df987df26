services:
  web:
    cap_add: [NET_ADMIN]
