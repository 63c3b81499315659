# Two gateways in Kubernetes. Change the image, who may connect (sockets) and the services, then:
#   kubectl create secret generic beamgate --from-literal=cookie=THE-COOKIE-OF-THE-CLUSTER
#   kubectl apply -f kubernetes.yml
apiVersion: v1
kind: ConfigMap
metadata:
  name: beamgate
data:
  beamgate.yml: |
    node:
      cookie_file: /etc/beamgate/secret/cookie
      listen_port: 4370
    listen:
      address: 0.0.0.0
      port: 4000
      trusted_proxies: [10.0.0.0/8]
    sockets:
      - path: /socket
        user_id_param: user_id
        channels: [{topic: "api:*"}]
    services:
      - service: demo
        nodes: [demo@demo-0.demo.default.svc.cluster.local, demo@demo-1.demo.default.svc.cluster.local]
        module: DemoService.Supporter
        function: get_config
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
          image: beamgate:0.2.0
          args: [--name, "beamgate@$(POD_IP)", /etc/beamgate/beamgate.yml]
          env:
            - name: POD_IP
              valueFrom: {fieldRef: {fieldPath: status.podIP}}
          ports:
            - {name: clients, containerPort: 4000}
            - {name: nodes, containerPort: 4370}
          readinessProbe:
            httpGet: {path: /ready, port: clients}
            periodSeconds: 2
          livenessProbe:
            httpGet: {path: /health, port: clients}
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
            - {name: config, mountPath: /etc/beamgate/beamgate.yml, subPath: beamgate.yml}
            - {name: cookie, mountPath: /etc/beamgate/secret}
            - {name: run, mountPath: /run/beamgate}
        # Tells other nodes of the cluster which port the gateway has.
        - name: epmd
          image: beamgate:0.2.0
          command: [epmd]
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
      volumes:
        - name: config
          configMap: {name: beamgate}
        - name: cookie
          secret: {secretName: beamgate, defaultMode: 0440}
        - name: run
          emptyDir: {medium: Memory}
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
