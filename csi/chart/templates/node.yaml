apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: {{ .Release.Name }}-node
spec:
  updateStrategy: {type: RollingUpdate}
  selector:
    matchLabels: {{ include "cairn.labels" (list . "node") }}
  template:
    metadata:
      labels: {{ include "cairn.labels" (list . "node") }}
    spec:
      serviceAccountName: {{ .Release.Name }}-node
      {{- include "cairn.pod" (list . "node") | nindent 6 }}
            - --node-name=$(NODE)
            - --socket={{ .Values.kubeletDirectory }}/plugins_registry/{{ .Values.driverName }}.sock
            - --evict={{ .Values.node.evictOnLostMount }}
          securityContext: {privileged: true}
          volumeMounts:
            - {name: state, mountPath: {{ include "cairn.state" . }}, mountPropagation: HostToContainer}
            - {name: kubelet, mountPath: {{ .Values.kubeletDirectory }}, mountPropagation: Bidirectional}
