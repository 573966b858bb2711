title: Add a kind, and write its controller
task: |
  Teach the cluster a new kind, Banner. There is an example of one in
  custom-resource/sale.yaml.

  First complete the schema in custom-resource/crd.yaml. A Banner must have
  spec.text, which is a string, or else the API server is to refuse it.

  Then write the Python function in custom-resource/reconcile.py. For each Banner
  it keeps a ConfigMap of the same name, with the text under the key text. The
  ConfigMap must follow when the text changes. It must also name the Banner as its
  owner, so that the cluster deletes it with the Banner.

  The first command installs both, with a pod that calls your function. Repeat it
  after each edit.

      mk8s apply -k custom-resource
      mk8s apply -f custom-resource/sale.yaml
      mk8s get banners,configmaps
      mk8s logs deployment/banner-controller
hints:
  - |
    The API server drops or refuses fields that the schema does not list. Describe
    text inside spec, just as the file describes spec inside the Banner.
  - |
    Your function is not told what has happened. GET the ConfigMap. If there is
    none, POST one, and if it differs, PUT it.
  - |
    An owner is named by its apiVersion, kind, name and uid: mk8s explain
    configmap.metadata.ownerReferences
solution: |
  cat > custom-resource/crd.yaml <<'END'
  apiVersion: apiextensions.k8s.io/v1
  kind: CustomResourceDefinition
  metadata:
    name: banners.course.example
  spec:
    group: course.example
    scope: Namespaced
    names: {kind: Banner, plural: banners}
    versions:
      - name: v1
        served: true
        storage: true
        schema:
          openAPIV3Schema:
            type: object
            required: [spec]
            properties:
              spec:
                type: object
                required: [text]
                properties:
                  text: {type: string}
  END
  cat > custom-resource/reconcile.py <<'END'
  def reconcile(banner, api):
      name = banner["metadata"]["name"]
      owner = {"apiVersion": "course.example/v1", "kind": "Banner",
               "name": name, "uid": banner["metadata"]["uid"]}
      wanted = {"metadata": {"name": name, "ownerReferences": [owner]},
                "data": {"text": banner["spec"]["text"]}}
      path = "/api/v1/namespaces/default/configmaps"
      present = api("GET", f"{path}/{name}")
      if present is None:
          api("POST", path, wanted)
      elif present.get("data") != wanted["data"]:
          api("PUT", f"{path}/{name}", wanted)
  END
  mk8s apply -k custom-resource
explanation: |
  The CustomResourceDefinition gave you storage, validation, permissions and get,
  but no behaviour. That came from your controller. The two together are called an
  operator, and Deployments work in just the same way.

  Your function compares what is with what should be, so it also repairs a deleted
  ConfigMap. You wrote no code for a deleted Banner: the garbage collector follows
  the owner reference. A real controller would watch, where this one polls.
reading:
  - https://kubernetes.io/docs/concepts/extend-kubernetes/operator/
  - apiserver/registry/customresource.py
mistakes:
  - run: |
      cat > custom-resource/crd.yaml <<'END'
      apiVersion: apiextensions.k8s.io/v1
      kind: CustomResourceDefinition
      metadata:
        name: banners.course.example
      spec:
        group: course.example
        scope: Namespaced
        names: {kind: Banner, plural: banners}
        versions:
          - name: v1
            served: true
            storage: true
            schema:
              openAPIV3Schema:
                type: object
                required: [spec]
                properties:
                  spec:
                    type: object
                    required: [text]
                    properties:
                      text: {type: string}
      END
      cat > custom-resource/reconcile.py <<'END'
      def reconcile(banner, api):
          name = banner["metadata"]["name"]
          wanted = {"metadata": {"name": name},
                    "data": {"text": banner["spec"]["text"]}}
          path = "/api/v1/namespaces/default/configmaps"
          present = api("GET", f"{path}/{name}")
          if present is None:
              api("POST", path, wanted)
          elif present.get("data") != wanted["data"]:
              api("PUT", f"{path}/{name}", wanted)
      END
      mk8s apply -k custom-resource
    seen: 'does not name the Banner'
  - run: |
      cat > custom-resource/crd.yaml <<'END'
      apiVersion: apiextensions.k8s.io/v1
      kind: CustomResourceDefinition
      metadata:
        name: banners.course.example
      spec:
        group: course.example
        scope: Namespaced
        names: {kind: Banner, plural: banners}
        versions:
          - name: v1
            served: true
            storage: true
            schema:
              openAPIV3Schema:
                type: object
                required: [spec]
                properties:
                  spec:
                    type: object
                    required: [text]
                    properties:
                      text: {type: string}
      END
      cat > custom-resource/reconcile.py <<'END'
      def reconcile(banner, api):
          name = banner["metadata"]["name"]
          owner = {"apiVersion": "course.example/v1", "kind": "Banner",
                   "name": name, "uid": banner["metadata"]["uid"]}
          wanted = {"metadata": {"name": name, "ownerReferences": [owner]},
                    "data": {"text": banner["spec"]["text"]}}
          path = "/api/v1/namespaces/default/configmaps"
          present = api("GET", f"{path}/{name}")
          if present is None:
              api("POST", path, wanted)
      END
      mk8s apply -k custom-resource
    seen: '"Closed", and its ConfigMap holds {"text": "Open"}'
