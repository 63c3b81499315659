# A gateway for the functions of a PhoenixGenApi service, under Docker Compose. Change the images, the release's name,
# the supporter and the salt of your tokens. Put RELEASE_COOKIE and SECRET_KEY_BASE into .env, then:
#   docker compose up
# Clients connect to ws://localhost:4001/socket with a Phoenix.Token in the parameter token.
x-secrets: &secrets
  RELEASE_COOKIE: ${RELEASE_COOKIE:?}
  SECRET_KEY_BASE: ${SECRET_KEY_BASE:?}

services:
  # The release needs no node name of its own: it is myapp@CONTAINER_ID.
  myapp:
    image: myapp
    environment: *secrets
    deploy: {replicas: 2}

  beamgate:
    image: beamgate:0.4.0
    command:
      - --defaults=0.4
      - --service=users=MyApp.Supporter.get_config
      - --service-node=myapp*@*
      - --auth=token:user socket
      - --address=0.0.0.0
      - --port=4001
    environment:
      <<: *secrets
      DNS_CLUSTER_QUERY: myapp
    ports: ["4001:4001"]
    healthcheck:
      test: [CMD, beamgate, ctl, health]
    stop_grace_period: 40s
