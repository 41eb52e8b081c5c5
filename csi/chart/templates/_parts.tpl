{{/* What the three workloads share. Each takes a list of the chart's context and the part's name. */}}

{{- define "cairn.labels" -}}
{app.kubernetes.io/instance: {{ (first .).Release.Name | quote }}, app.kubernetes.io/component: {{ last . }}}
{{- end }}

{{- define "cairn.state" -}}
{{ .Values.stateDirectory }}/{{ .Values.driverName }}
{{- end }}

{{- define "cairn.env" -}}
{{- range $name, $value := .Values.env }}
- {name: {{ quote $name }}, value: {{ quote $value }}}
{{- end }}
{{- end }}

{{/* Ends with the first arguments of the first container. */}}
{{- define "cairn.pod" -}}
{{- $top := first . }}{{ $part := last . }}{{ $own := get $top.Values $part }}
{{- $state := include "cairn.state" $top -}}
nodeSelector: {{ toJson (merge (dict "kubernetes.io/os" "linux") $top.Values.nodeSelector) }}
imagePullSecrets: {{ toJson $top.Values.imagePullSecrets }}
{{- if eq $part "controller" }}
priorityClassName: system-cluster-critical
tolerations: {{ toJson $own.tolerations }}
{{- else }}
priorityClassName: system-node-critical
tolerations: [{operator: Exists}]
{{- end }}
hostNetwork: true
dnsPolicy: ClusterFirstWithHostNet
securityContext: {runAsUser: 0, runAsGroup: 0}
volumes:
  - {name: token, secret: {secretName: {{ $top.Values.tokenSecret | default $top.Release.Name | quote }}}}
  - {name: identity, hostPath: {path: {{ $state }}-identity, type: DirectoryOrCreate}}
  {{- if eq $part "controller" }}
  - {name: socket, emptyDir: {}}
  {{- else }}
  - {name: state, hostPath: {path: {{ $state }}, type: DirectoryOrCreate}}
  - {name: kubelet, hostPath: {path: {{ $top.Values.kubeletDirectory }}, type: Directory}}
  {{- end }}
containers:
  - name: cairn
    image: {{ required "set image to where you have pushed Cairn's image" $top.Values.image | quote }}
    imagePullPolicy: {{ $top.Values.imagePullPolicy }}
    terminationMessagePolicy: FallbackToLogsOnError
    resources: {{ toJson $own.resources }}
    readinessProbe:
      httpGet: {path: /ready, port: {{ $own.port }}, host: 127.0.0.1}
      timeoutSeconds: 8
    env:
      - {name: NODE, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}
      {{- if eq $part "mount" }}
      - {name: CAIRN_TOKEN_FILE, value: /token/token}
      {{- end }}
      {{- include "cairn.env" $top | indent 6 }}
    args:
      - csi
      - {{ $part }}
      - --driver-name={{ $top.Values.driverName }}
      - --identity=/data/identity
      - --state={{ $state }}
      - --metrics-address={{ $top.Values.exposeMetrics | ternary "0.0.0.0" "127.0.0.1" }}:{{ $own.port }}
      {{- range $top.Values.masters }}
      - {{ print "--master=" . | quote }}
      {{- end }}
{{- end }}
