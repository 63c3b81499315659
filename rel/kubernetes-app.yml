# What the application's Deployment needs behind the gateways of kubernetes.yml. Copy these fields into it, or change
# the container's name and port, and run:
#   kubectl patch deployment myapp --patch-file kubernetes-app.yml
spec:
  # An old pod must serve until the gateways have found the new one. DNS lists a pod once it is ready, CoreDNS keeps
  # the answer before that for up to 30 s, and a gateway asks every 5 s.
  minReadySeconds: 40
  template:
    spec:
      # The default grace period of 30 s suffices: 7 s for calls and channels, 15 s for pages, and its own shutdown.
      containers:
        - name: myapp
          env:
            - {name: BEAMGATE_DISABLE, value: "1"} # so that bin/server starts no gateway of its own
          # Without a probe, a pod is ready while it still boots. compose.yml has a command for a service with no port.
          readinessProbe:
            tcpSocket: {port: 4000}
            periodSeconds: 2
