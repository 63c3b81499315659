# Two gateways for the Phoenix application of a Deployment whose pods have the label app=myapp. Change that label, the
# release's name in --application, the endpoint, the image and the range of your ingress, then:
#   kubectl create secret generic myapp --from-literal=cookie=THE-RELEASE_COOKIE-OF-THE-APPLICATION
#   kubectl apply -f kubernetes.yml
# Add the fields of kubernetes-app.yml to the application's Deployment, or its rolling updates lose requests.
# Route all paths of your ingress to the service beamgate. See "Containers" in docs/deploy.md.

# The addresses of the application's pods. If the application uses dns_cluster, it has such a service already.
# Do not use one with publishNotReadyAddresses here, or pods get work before they are ready.
apiVersion: v1
kind: Service
metadata:
  name: myapp-nodes
spec:
  clusterIP: None
  selector: {app: myapp}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: beamgate
spec:
  replicas: 2
  # A gateway that is new cannot help the clients of the next one that stops (channels[].history).
  minReadySeconds: 10
  selector:
    matchLabels: {app: beamgate}
  strategy:
    rollingUpdate: {maxSurge: 1, maxUnavailable: 0}
  template:
    metadata:
      labels: {app: beamgate}
    spec:
      # preStop, drain.timeout_ms, and ten seconds to leave the cluster.
      terminationGracePeriodSeconds: 50
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: beamgate
          image: beamgate:3.1.0
          # epmd is optional, and lets nodes connect first. It ends with the container.
          command: [sh, -c, 'epmd -daemon && exec beamgate "$@"', beamgate]
          args:
            - --application=myapp*@*
            - --endpoint=MyappWeb.Endpoint
            - --pages
            # Plugs before Plug.Static do not see an asset that comes from this cache.
            - --asset-cache
            # A pod joins the cluster before it is ready, but gets work only once DNS lists it. That is the default here.
            - --prefer-listed
            - --name=beamgate@$(POD_IP)
            # The pod's own address serves IPv4 and IPv6 clusters alike.
            - --address=$(POD_IP)
            - --port=4001
            - --trusted-proxy=10.0.0.0/8
            - --admin-address=$(POD_IP)
            - --admin-port=9568
          # If `mix beamgate.install` has set your release up, the gateway needs a file for your sockets and services:
          # args: [/etc/beamgate/beamgate.yml]
          # Copy rel/beamgate.yml to gateway.yml. There, replace ${BEAMGATE_NODE} with myapp*@*, and `listen` with:
          #   node: {name: "beamgate@${POD_IP}", cookie: "${RELEASE_COOKIE}"}
          #   discovery: {dns: ["${DNS_CLUSTER_QUERY}"], prefer_listed: true}
          #   listen: {address: "${POD_IP}", port: 4001, trusted_proxies: [10.0.0.0/8]}
          #   admin: {address: "${POD_IP}", port: 9568}
          #   applications: [{nodes: ["myapp*@*"], endpoint: MyappWeb.Endpoint, pages: true, asset_cache: true}]
          # Then run: kubectl create configmap beamgate --from-file=beamgate.yml=gateway.yml
          env:
            - name: POD_IP
              valueFrom: {fieldRef: {fieldPath: status.podIP}}
            - name: RELEASE_COOKIE
              valueFrom: {secretKeyRef: {name: myapp, key: cookie}}
            - name: DNS_CLUSTER_QUERY
              value: myapp-nodes
          ports:
            - {name: clients, containerPort: 4001}
            # Every pod can reach /metrics and the console here, unless a NetworkPolicy forbids it.
            - {name: admin, containerPort: 9568}
          # Without requests, a pod is the first to be evicted. A limit on CPU would stall all its clients at once.
          resources:
            requests: {cpu: 250m, memory: 256Mi}
          readinessProbe:
            httpGet: {path: /ready, port: admin}
            periodSeconds: 2
          livenessProbe:
            httpGet: {path: /health, port: admin}
            periodSeconds: 10
            failureThreshold: 3
          # A pod that ends is taken out of the service at the same time as it is told to stop. So long it serves on.
          lifecycle:
            preStop: {exec: {command: [sleep, "7"]}}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: run, mountPath: /run/beamgate}
            - {name: config, mountPath: /etc/beamgate}
      volumes:
        - name: run
          emptyDir: {medium: Memory}
        - name: config
          configMap: {name: beamgate, optional: true}
---
apiVersion: v1
kind: Service
metadata:
  name: beamgate
spec:
  selector: {app: beamgate}
  ports:
    - {name: clients, port: 80, targetPort: clients}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: beamgate
spec:
  minAvailable: 1
  selector:
    matchLabels: {app: beamgate}
