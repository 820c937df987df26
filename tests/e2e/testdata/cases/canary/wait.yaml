services:
  web:
    x-orch:
      canary: {share: 20%, wait: 1s}
