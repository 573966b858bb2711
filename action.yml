name: minik8s cluster
description: Start a minik8s cluster from the inputs of helm/kind-action, and put its kind command on the PATH
inputs:
  cluster_name: {description: The cluster's name, default: chart-testing}
  config: {description: A kind configuration file, default: ""}
  kubeconfig: {description: The kubeconfig file to write, default: ""}
  node_image: {description: Run upstream's control plane of the version in this image's tag, default: ""}
  kubectl_version: {description: Download this kubectl instead of using the runner's, default: ""}
  install_only: {description: Create no cluster, default: "false"}
  registry: {description: Give the cluster a registry for the runner and the nodes and pods, default: "false"}
  registry_image: {description: The image that has the registry's program, default: "registry:2"}
  registry_name: {description: The registry's host name, default: kind-registry}
  registry_port: {description: The registry's port, default: "5000"}
  registry_enable_delete: {description: Let clients delete from the registry, default: "false"}
  cache_key: {description: Keep downloaded image layers between runs under this key, default: ""}
  version: {description: The release of kind that the kind command reports, default: ""}
  wait: {description: No effect; the action always waits until the nodes are Ready, default: ""}
  verbosity: {description: No effect, default: ""}
  cloud_provider: {description: No effect; LoadBalancer Services always get addresses, default: ""}
  ignore_failed_clean: {description: No effect; a composite action has no clean-up step, default: ""}
outputs:
  LOCAL_REGISTRY:
    description: The registry's host and port
    value: ${{ steps.cluster.outputs.LOCAL_REGISTRY }}
runs:
  using: composite
  steps:
    # Only the downloads are kept: actions/cache would lose the owners and xattrs of unpacked layers.
    - if: inputs.cache_key != ''
      id: archives
      shell: bash
      run: |
        path=${MK8S_IMAGE_CACHE:-${XDG_CACHE_HOME:-$HOME/.cache}/mk8s/images}/archives
        mkdir -p "$path" && echo "path=$path" >>"$GITHUB_OUTPUT"
    - if: inputs.cache_key != ''
      uses: actions/cache@v4
      with:
        path: ${{ steps.archives.outputs.path }}
        key: mk8s-images-${{ runner.arch }}-${{ inputs.cache_key }}
    - id: cluster
      shell: bash
      env:
        INPUTS: ${{ toJSON(inputs) }}
      # The runner's own Python may be too old, but its tool cache has later ones.
      run: |
        for python in "$RUNNER_TOOL_CACHE"/Python/3.14.*/*/bin; do PATH=$PATH:$python; done
        "$GITHUB_ACTION_PATH/mk8s" kind action
