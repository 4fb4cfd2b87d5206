{{- define "skerry.csi.confined" -}}
{allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
{{- end }}
{{- if .Values.csi.enabled }}
{{- $csi := .Values.csi }}
{{- /* Volumes outside the new prefix would look deleted, so detaching them would not fence. */}}
{{- with lookup "apps/v1" "Deployment" .Release.Namespace "skerry-csi-controller" }}
{{- $args := (first .spec.template.spec.containers).args }}
{{- if not (and (has (print "--prefix=" $csi.prefix) $args) (has (print "--driver-name=" $csi.driverName) $args)) }}
{{- fail (print "csi.prefix and csi.driverName cannot change, because volumes depend on them. Keep those in " $args) }}
{{- end }}
{{- end }}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: skerry-csi-controller
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "skerry.labels" . | nindent 4 }}
spec:
  replicas: {{ $csi.controller.replicas }}
  selector:
    matchLabels: &pods {app.kubernetes.io/name: skerry, app.kubernetes.io/component: csi-controller}
  template:
    metadata:
      labels: {{- include "skerry.labels" . | nindent 8 }}
        app.kubernetes.io/component: csi-controller
    spec:
      serviceAccountName: skerry-csi-controller
      priorityClassName: {{ dig "priorityClassName" "system-cluster-critical" $csi.controller | quote }}
      imagePullSecrets: {{ toJson .Values.imagePullSecrets }}
      nodeSelector: {{ toJson $csi.controller.nodeSelector }}
      tolerations: {{ toJson $csi.controller.tolerations }}
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm: {topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: *pods}}
      # One user for all containers: only its owner may use the socket.
      securityContext: {runAsNonRoot: true, runAsUser: 7400, seccompProfile: {type: RuntimeDefault}}
      containers:
        - name: driver
          image: {{ include "skerry.image" . | quote }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          command: [skerry, csi, controller]
          args:
            - --socket=/csi/csi.sock
            - --cluster=/cluster
            - --driver-name={{ $csi.driverName }}
            - --prefix={{ $csi.prefix }}
          resources: {{ toJson $csi.controller.resources }}
          securityContext: {{ include "skerry.csi.confined" . }}
          volumeMounts:
            - {name: socket, mountPath: /csi}
            - {name: cluster, mountPath: /cluster, readOnly: true}
        {{- range $name, $image := $csi.sidecars }}
        {{- if or (ne $name "snapshotter") ($.Capabilities.APIVersions.Has "snapshot.storage.k8s.io/v1") }}
        - name: {{ $name }}
          image: {{ $image | quote }}
          args:
            - --csi-address=/csi/csi.sock
            - --timeout=60s
            - --leader-election
            - --leader-election-namespace={{ $.Release.Namespace }}
            {{- if eq $name "resizer" }}
            - --handle-volume-inuse-error=false
            {{- else if eq $name "snapshotter" }}
            - --feature-gates=CSIVolumeGroupSnapshot=false
            {{- else if eq $name "provisioner" }}
            - --extra-create-metadata
            - --enable-capacity={{ $csi.storageCapacity }}
            - --capacity-ownerref-level=2
          env:
            - {name: NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}
            - {name: POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            {{- end }}
          resources: {{ toJson $csi.controller.resources }}
          securityContext: {{ include "skerry.csi.confined" . }}
          volumeMounts:
            - {name: socket, mountPath: /csi}
        {{- end }}
        {{- end }}
      volumes:
        - {name: socket, emptyDir: {}}
        - name: cluster
          projected:
            sources:
              - secret: {name: {{ $csi.controllerSecret | quote }}}
              - secret: {name: skerry-csi-dhchap, optional: true, items: [{key: dhchap-key, path: dhchap-key}]}
              - secret: {name: skerry-csi-generated-key, optional: true}
{{- end }}
