apiVersion: storage.k8s.io/v1
kind: CSIDriver
metadata:
  name: {{ .Values.driverName }}
spec: {attachRequired: false, podInfoOnMount: true, fsGroupPolicy: File}
{{- if not .Values.tokenSecret }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ .Release.Name | quote }}
data:
  token: {{ required "set token to one from `cairn token create --role host --provisioner`" .Values.token | b64enc }}
{{- end }}
{{- with .Values.storageClass }}
{{- if .name }}
---
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata:
  name: {{ .name }}
  annotations: {storageclass.kubernetes.io/is-default-class: {{ quote .default }}}
provisioner: {{ $.Values.driverName }}
allowVolumeExpansion: true
reclaimPolicy: {{ .reclaimPolicy }}
parameters:
  {{- range $key, $value := .parameters }}
  {{ quote $key }}: {{ kindIs "string" $value | ternary $value (toJson $value) | quote }}
  {{- end }}
{{- if $.Capabilities.APIVersions.Has "snapshot.storage.k8s.io/v1" }}
---
apiVersion: snapshot.storage.k8s.io/v1
kind: VolumeSnapshotClass
metadata:
  name: {{ .name }}
  annotations: {snapshot.storage.kubernetes.io/is-default-class: "true"}
driver: {{ $.Values.driverName }}
deletionPolicy: {{ .reclaimPolicy }}
{{- end }}
{{- end }}
{{- end }}
