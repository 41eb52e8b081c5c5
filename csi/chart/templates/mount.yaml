# Its end would break every volume on the node. So it is never replaced, has no liveness probe, and waits for its users.
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: {{ .Release.Name }}-mount
spec:
  updateStrategy: {type: OnDelete}
  selector:
    matchLabels: {{ include "cairn.labels" (list . "mount") }}
  template:
    metadata:
      labels: {{ include "cairn.labels" (list . "mount") }}
    spec:
      terminationGracePeriodSeconds: 31536000
      automountServiceAccountToken: false
      hostPID: true  # for the groups of its callers
      {{- include "cairn.pod" (list . "mount") | nindent 6 }}
            {{- with .Values.mount.options }}
            - {{ print "--options=" . | quote }}
            {{- end }}
          securityContext: {privileged: true}
          volumeMounts:
            - {name: token, mountPath: /token}
            - {name: identity, mountPath: /data}
            - {name: state, mountPath: {{ include "cairn.state" . }}, mountPropagation: Bidirectional}
            - {name: kubelet, mountPath: {{ .Values.kubeletDirectory }}, mountPropagation: HostToContainer}
