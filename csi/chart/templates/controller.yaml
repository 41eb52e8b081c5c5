# It uses the identity with which its node's mount has joined.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ .Release.Name }}-controller
spec:
  strategy: {type: Recreate}
  selector:
    matchLabels: {{ include "cairn.labels" (list . "controller") }}
  template:
    metadata:
      labels: {{ include "cairn.labels" (list . "controller") }}
    spec:
      serviceAccountName: {{ .Release.Name }}-controller
      {{- include "cairn.pod" (list . "controller") | nindent 6 }}
            - --socket=/csi/socket
            - {{ print "--volume=" .Values.volume | quote }}
          securityContext: &confined
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: identity, mountPath: /data}
            - {name: socket, mountPath: /csi}
        {{- $snapshots := .Capabilities.APIVersions.Has "snapshot.storage.k8s.io/v1" }}
        {{- range $name, $tag := pick .Values.sidecars "provisioner" "resizer" "snapshotter" }}
        {{- if and $tag (or $snapshots (ne $name "snapshotter")) }}
        - name: {{ $name }}
          image: {{ required "set sidecars.repository to where you pull the images of Kubernetes' SIG Storage from" $.Values.sidecars.repository }}/csi-{{ $name }}:{{ $tag }}
          imagePullPolicy: {{ $.Values.imagePullPolicy }}
          args:
            - --csi-address=/csi/socket
            - --timeout=2m
            - --retry-interval-max=30s
            - --leader-election
            - {{ eq $name "resizer" | ternary "--handle-volume-inuse-error=false" "--extra-create-metadata" }}
          env: {{- include "cairn.env" $ | indent 12 }}
          securityContext: *confined
          volumeMounts:
            - {name: socket, mountPath: /csi}
        {{- end }}
        {{- end }}
