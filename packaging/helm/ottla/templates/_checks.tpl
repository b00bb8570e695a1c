{{/* Rejects values that would leave the pods unable to start or to reach each other, leave data out, or expose it. */}}
{{- define "ottla.check" -}}
{{- $name := include "ottla.name" . -}}
{{- if not (regexMatch "^[a-z][a-z0-9-]*$" $name) -}}
{{- fail (printf "the release name %s must start with a letter and contain no dots, because it names services" .Release.Name) -}}
{{- end -}}

{{- if and (ne .Values.external.type "none") (not .Values.external.allowUnauthenticated) (not (include "ottla.authenticatesExternal" .)) -}}
{{- fail (printf "external.type=%s would let anyone who can reach the services read and write all data; set auth.secretName, or external.allowUnauthenticated=true on a trusted network" .Values.external.type) -}}
{{- end -}}

{{- $protocol := include "ottla.protocol" . -}}
{{- $statefulSet := lookup "apps/v1" "StatefulSet" .Release.Namespace $name -}}
{{- $current := dig "metadata" "annotations" "ottla/protocol" $protocol $statefulSet -}}
{{- if ne $current $protocol -}}
{{- fail (printf "a rolling upgrade cannot change the security protocol from %s to %s; to restart all nodes at once and keep their volumes, run `kubectl delete statefulset,configmap %s --cascade=foreground` first" $current $protocol $name) -}}
{{- end -}}

{{- /* Without a StatefulSet, no hook can decommission nodes. The size outlasts `helm uninstall`. */ -}}
{{- if not $statefulSet -}}
{{- $previous := lookup "v1" "ConfigMap" .Release.Namespace (printf "%s-size" $name) | dig "data" "replicas" "0" | int -}}
{{- range $id := untilStep (int .Values.replicas) $previous 1 -}}
{{- $claim := printf "data-%s-%d" $name $id -}}
{{- if eq (lookup "v1" "PersistentVolumeClaim" $.Release.Namespace $claim | dig "status" "phase" "") "Bound" -}}
{{- fail (printf "the cluster on the existing volumes has %d nodes, and the data in %s would be left out; set replicas to %d and lower it in a later upgrade, or delete all the volumes to start a new cluster" $previous $claim $previous) -}}
{{- end -}}
{{- end -}}
{{- end -}}

{{- /* A secret that does not exist yet may be created later, for example by cert-manager. */ -}}
{{- range $value, $keys := dict "tls" (list "tls.crt" "tls.key" "ca.crt") "auth" (list "username" "password") -}}
{{- with $secretName := (get $.Values $value).secretName -}}
{{- with $secret := lookup "v1" "Secret" $.Release.Namespace $secretName -}}
{{- range $key := $keys -}}
{{- $text := dig "data" $key "" $secret | b64dec -}}
{{- if not $text -}}
{{- fail (printf "the secret %s in %s.secretName has no %s" $secretName $value $key) -}}
{{- else if and (eq $key "tls.key") (regexMatch "BEGIN (RSA|EC) PRIVATE KEY" $text) -}}
{{- fail (printf "tls.key in the secret %s is not in PKCS #8 format; convert it with `openssl pkcs8 -topk8 -nocrypt`, or set privateKey.encoding to PKCS8 in cert-manager's Certificate" $secretName) -}}
{{- else if and (eq $key "username") (not (regexMatch "^[A-Za-z0-9_-]+$" $text)) -}}
{{- fail (printf "the username in the secret %s may contain only letters, digits, _ and -" $secretName) -}}
{{- else if and (eq $key "password") (regexMatch "[\\s\",\\\\]" $text) -}}
{{- fail (printf "the password in the secret %s must not contain white space, double quotes, commas or backslashes" $secretName) -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- end -}}
