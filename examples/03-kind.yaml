# A CustomResourceDefinition and one object of its kind. The API server serves it without a restart.
#
#   ./mk8s up -f examples/03-kind.yaml
#   ./mk8s get backups
#   ./mk8s get --raw /apis/stable.example.com/v1
#   ./mk8s delete crd backups.stable.example.com        # deletes its objects too
#
# With kubectl, apply it twice: it looks up all kinds before it creates the first object.
#
# Nothing acts on a Backup yet. That takes an operator, which watches them like the controllers of Wednesday in docs/design/week.md.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: backups.stable.example.com
spec:
  group: stable.example.com
  scope: Namespaced
  names:
    plural: backups
    kind: Backup
    shortNames: [bk]
  versions:
    - name: v1
      served: true
      storage: true
      subresources:
        status: {}
      additionalPrinterColumns:
        - {name: Source, type: string, jsonPath: .spec.source}
        - {name: Keep, type: integer, jsonPath: .spec.keep}
        - {name: Phase, type: string, jsonPath: .status.phase}
      schema:
        openAPIV3Schema:
          type: object
          description: A copy of something, made again and again.
          required: [spec]
          properties:
            spec:
              type: object
              required: [source]
              properties:
                source: {type: string, description: What is copied., minLength: 1}
                schedule: {type: string, description: "When, in cron's format.", default: "0 3 * * *"}
                keep: {type: integer, description: How many copies are kept., minimum: 1, maximum: 100, default: 7}
            status:
              type: object
              properties:
                phase: {type: string, enum: [Pending, Running, Done, Failed]}
---
apiVersion: stable.example.com/v1
kind: Backup
metadata:
  name: photos
spec:
  source: /home/ann/photos
