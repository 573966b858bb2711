"""Commands that make objects, and those that set a part of them."""

from minik8s.cli.table.row import (
    ALL,
    DELETION,
    DRY_RUN,
    FILES,
    LOCAL,
    OUTPUT,
    SAVE_CONFIG,
    SELECTOR,
    UNCHANGED,
    VALIDATE,
    WINDOWS,
    Command,
    manager,
)

_CREATED = OUTPUT + DRY_RUN + VALIDATE + SAVE_CONFIG + manager("kubectl-create")
_CHANGED = FILES + SELECTOR + ALL + OUTPUT + DRY_RUN + LOCAL + manager("kubectl-set")
_DATA = """
    --from-env-file=[,]: a file with lines KEY=VALUE
    --from-file=[,]: [KEY=]PATH: what a file or the files of a directory hold
    --from-literal=[]: KEY=VALUE
"""

_HASH = """
    --append-hash=false: the name ends with the content's hash
"""

SUBJECTS = """
    --group=[]: a group
    --serviceaccount=[]: an account, as NAMESPACE:NAME
    --user=[]: a user
"""

#: What ``create`` makes beside the few that everybody makes.
GENERATED = (
    Command(
        "create clusterrole",
        "generators.access:cluster_role",
        "Create a cluster role",
        "NAME --verb=verb --resource=resource.group [--resource-name=resourcename]",
        f"""
        {_CREATED}
        --aggregation-rule='': the cluster roles with these labels, as one
        --non-resource-url=[,]: a path, such as /healthz
        --resource=[,]: what it is about, such as pods or deployments.apps/scale
        --resource-name=[]: only the objects of this name
        --verb=[,]: what is allowed, such as get,list
        """,
    ),
    Command(
        "create clusterrolebinding",
        "generators.access:cluster_role_binding",
        "Create a cluster role binding for a particular cluster role",
        "NAME --clusterrole=NAME [--user=username] [--group=groupname] [--serviceaccount=namespace:serviceaccountname]",
        f"{_CREATED}{SUBJECTS}\n--clusterrole='': the role",
    ),
    Command(
        "create cronjob",
        "generators.workloads:cron_job",
        "Create a cron job with the specified name",
        "NAME --image=image --schedule='0/5 * * * ?' -- [COMMAND] [args...]",
        f"""
        {_CREATED}
        --image='': image of the container
        --restart='': restart policy of the pods: OnFailure or Never
        --schedule='': when, in cron's five fields
        """,
    ),
    Command(
        "create ingress",
        "generators.network:ingress",
        "Create an ingress with the specified name",
        "NAME --rule=host/path=service:port[,tls[=secret]]",
        f"""
        {_CREATED}
        --annotation=[]: KEY=VALUE
        --class='': the ingress class
        --default-backend='': SERVICE:PORT for everything else
        --rule=[]: host/path=service:port[,tls[=secret]]; a path that ends in * stands for all below it
        """,
        'mk8s create ingress shop --rule="shop.local/*=web:80"',
    ),
    Command(
        "create job",
        "generators.workloads:job",
        "Create a job with the specified name",
        "NAME --image=image [--from=cronjob/name] -- [COMMAND] [args...]",
        f"{_CREATED}\n--from='': run this cronjob/NAME now\n--image='': image of the container",
    ),
    Command(
        "create poddisruptionbudget",
        "generators.configuration:disruption_budget",
        "Create a pod disruption budget with the specified name",
        "NAME --selector=SELECTOR --min-available=N",
        f"""
        {_CREATED}
        --max-unavailable='': a number or a share of the pods
        --min-available='': a number or a share of the pods
        --selector='': labels of the pods
        """,
    ),
    Command(
        "create priorityclass",
        "generators.configuration:priority_class",
        "Create a priority class with the specified name",
        "NAME --value=VALUE --global-default=BOOL",
        f"""
        {_CREATED}
        --description='': when to use it
        --global-default=false: for pods that name no class
        --preemption-policy='PreemptLowerPriority': or Never
        --value=0: the higher, the earlier
        """,
    ),
    Command(
        "create quota",
        "generators.configuration:quota",
        "Create a quota with the specified name",
        "NAME [--hard=key1=value1,key2=value2] [--scopes=Scope1,Scope2]",
        f"{_CREATED}\n--hard='': such as cpu=1,pods=5\n--scopes='': what it counts",
    ),
    Command(
        "create role",
        "generators.access:role",
        "Create a role with single rule",
        "NAME --verb=verb --resource=resource.group/subresource [--resource-name=resourcename]",
        f"""
        {_CREATED}
        --resource=[,]: what it is about, such as pods or deployments.apps/scale
        --resource-name=[]: only the objects of this name
        --verb=[,]: what is allowed, such as get,list
        """,
    ),
    Command(
        "create rolebinding",
        "generators.access:role_binding",
        "Create a role binding for a particular role or cluster role",
        "NAME --clusterrole=NAME|--role=NAME [--user=username] [--group=groupname] [--serviceaccount=namespace:serviceaccountname]",
        f"{_CREATED}{SUBJECTS}\n--clusterrole='': the cluster role\n--role='': the role",
    ),
    Command(
        "create token",
        "generators.access:token",
        "Request a service account token",
        "SERVICE_ACCOUNT_NAME",
        f"""
        {OUTPUT}
        --audience=[]: who shall accept it
        --bound-object-kind='': it ends with this object: Pod, Secret or Node
        --bound-object-name='': its name
        --bound-object-uid='': its uid
        --duration=0s: how long it is valid
        """,
    ),
)

BEGINNER = (
    Command(
        "create",
        "cmd.create:create_from_files",
        "Create a resource from a file or from stdin",
        "-f FILENAME",
        f"{FILES}{SELECTOR}{_CREATED}{WINDOWS}\n--edit=false: in an editor first\n--raw='': POST the file to this path",
        """
        mk8s create -f pod.yaml
        mk8s create deployment web --image=nginx --replicas=3
        mk8s create configmap settings --from-literal=MODE=prod --from-file=app.conf
        """,
    ),
    Command(
        "create configmap",
        "generators.configuration:config_map",
        "Create a config map from a local file, directory or literal value",
        "NAME [--from-file=[key=]source] [--from-literal=key1=value1]",
        _CREATED + _DATA + _HASH,
    ),
    Command(
        "create deployment",
        "generators.workloads:deployment",
        "Create a deployment with the specified name",
        "NAME --image=image -- [COMMAND] [args...]",
        f"""
        {_CREATED}
        --image=[,]: image of a container; repeat for several
        --port=-1: the port that the container exposes
        -r, --replicas=1: number of pods
        """,
        """
        mk8s create deployment web --image=nginx --replicas=3 --port=80
        mk8s create deployment busy --image=busybox -- sleep 1000
        """,
    ),
    Command(
        "create namespace",
        "generators.configuration:namespace",
        "Create a namespace with the specified name",
        "NAME",
        _CREATED,
    ),
    Command("create secret", "", "Create a secret using a specified subcommand"),
    Command(
        "create secret docker-registry",
        "generators.configuration:docker_secret",
        "Create a secret for use with a Docker registry",
        "NAME --docker-username=user --docker-password=password --docker-email=email",
        f"""
        {_CREATED}{_HASH}
        --from-file=[,]: [KEY=]PATH: a file as Docker keeps it, in place of the others
        --docker-email='': of the account
        --docker-password='': of the account
        --docker-server='https://index.docker.io/v1/': address of the registry
        --docker-username='': of the account
        """,
    ),
    Command(
        "create secret generic",
        "generators.configuration:generic_secret",
        "Create a secret from a local file, directory, or literal value",
        "NAME [--type=string] [--from-file=[key=]source] [--from-literal=key1=value1]",
        f"{_CREATED}{_DATA}{_HASH}\n--type='': type of the secret",
    ),
    Command(
        "create secret tls",
        "generators.configuration:tls_secret",
        "Create a TLS secret",
        "NAME --cert=path/to/cert/file --key=path/to/key/file",
        f"{_CREATED}{_HASH}\n--cert='': path of the certificate\n--key='': path of the private key",
    ),
    Command("create service", "", "Create a service using a specified subcommand"),
    *(
        Command(
            f"create service {word}",
            f"generators.network:{word}",
            f"Create {'an' if word[0] in 'aeiou' else 'a'} {type_} service",
            "NAME [--tcp=port:targetPort]",
            f"{_CREATED}\n--tcp=[,]: PORT or PORT:TARGET\n{own}",
        )
        for word, type_, own in (
            ("clusterip", "ClusterIP", "--clusterip='': this address, or None"),
            ("externalname", "ExternalName", "--external-name='': the DNS name"),
            ("loadbalancer", "LoadBalancer", ""),
            ("nodeport", "NodePort", "--node-port=0: this port (0: any free one)"),
        )
    ),
    Command(
        "create serviceaccount",
        "generators.access:service_account",
        "Create a service account with the specified name",
        "NAME",
        _CREATED,
    ),
    *GENERATED,
    Command(
        "expose",
        "cmd.run:expose",
        "Take a replication controller, service, deployment or pod and expose it as a new Kubernetes service",
        "(-f FILENAME | TYPE NAME) [--port=port] [--protocol=TCP|UDP|SCTP] [--target-port=number-or-name] [--name=name]",
        f"""
        {FILES}{OUTPUT}{DRY_RUN}{SAVE_CONFIG}{manager("kubectl-expose")}
        --cluster-ip='': this address, or None
        --external-ip='': an address that also leads to the service
        -l, --labels='': labels of the service
        --load-balancer-ip='': the address that a load balancer shall have
        --name='': name of the service (default: the object's)
        --override-type='merge': how --overrides count
        --overrides='': JSON that changes the service
        --port='': port of the service (default: the object's)
        --protocol='': TCP, UDP or SCTP
        --selector='': labels of the pods (default: the object's)
        --session-affinity='': None or ClientIP
        --target-port='': port of the pods, by number or name
        --type='': ClusterIP, NodePort, LoadBalancer or ExternalName
        """,
        "mk8s expose deployment web --port=80 --target-port=8080",
    ),
    Command(
        "run",
        "cmd.run:run",
        "Run a particular image on the cluster",
        'NAME --image=image [--env="key=value"] [--port=port] [--command] -- [COMMAND] [args...]',
        f"""
        {FILES}{OUTPUT}{DRY_RUN}{SAVE_CONFIG}{DELETION}{manager("kubectl-run")}
        --annotations=[]: KEY=VALUE
        --attach=false: wait until it runs, and show what it prints
        --command=false: what follows -- is the command, not its arguments
        --env=[]: KEY=VALUE
        --expose=false: a service too, with --port
        --image='': image of the container
        --image-pull-policy='': Always, IfNotPresent or Never
        -l, --labels='': labels of the pod
        --leave-stdin-open=false: keep it open after the first attach
        --override-type='merge': how --overrides count
        --overrides='': JSON that changes the pod
        --pod-running-timeout=1m0s: longest wait for it to run
        --port='': the port that the container exposes
        --privileged=false: run it with every right
        -q, --quiet=false: only what the container prints
        --restart='Always': restart policy: Always, OnFailure or Never
        --rm=false: delete the pod when we leave
        -i, --stdin=false: pass our standard input to the container
        -t, --tty=false: standard input is a terminal
        """,
        """
        mk8s run web --image=nginx --port=80
        mk8s run -it --rm shell --image=mk8s.local/host -- sh
        """,
    ),
    Command("set", "", "Set specific features on objects"),
    Command(
        "set env",
        "cmd.set:set_env",
        "Update environment variables on a pod template",
        "TYPE/NAME KEY_1=VAL_1 ... KEY_N=VAL_N",
        f"""
        {_CHANGED}
        -c, --containers='*': only these containers (wildcards allowed)
        -e, --env=[]: KEY=VALUE
        --from='': every key of a configmap/NAME or secret/NAME
        --keys=[,]: with --from: only these keys
        --list=false: show the environment instead
        --overwrite=true: replace values that exist
        --prefix='': before the names taken by --from
        --resolve=false: with --list: the values that are taken from elsewhere
        """,
        """
        mk8s set env deployment/web MODE=prod DEBUG-
        mk8s set env deployment/web --from=configmap/settings --prefix=APP_
        """,
    ),
    Command(
        "set image",
        "cmd.set:set_image",
        "Update the image of a pod template",
        "TYPE/NAME CONTAINER_NAME_1=CONTAINER_IMAGE_1 ... CONTAINER_NAME_N=CONTAINER_IMAGE_N",
        _CHANGED,
        "mk8s set image deployment/web web=nginx:1.27",
    ),
    Command(
        "set resources",
        "cmd.set:set_resources",
        "Update resource requests/limits on objects with pod templates",
        "(-f FILENAME | TYPE NAME) ([--limits=LIMITS & --requests=REQUESTS]",
        f"""
        {_CHANGED}
        -c, --containers='*': only these containers (wildcards allowed)
        --limits='': such as cpu=200m,memory=512Mi
        --requests='': such as cpu=100m,memory=256Mi
        """,
        "mk8s set resources deployment/web --limits=cpu=200m,memory=512Mi",
    ),
    Command(
        "set selector",
        "cmd.set:set_selector",
        "Set the selector on a resource",
        "(-f FILENAME | TYPE NAME) EXPRESSIONS",
        _CHANGED + UNCHANGED,
    ),
    Command(
        "set serviceaccount",
        "cmd.set:set_service_account",
        "Update the service account of a resource",
        "(-f FILENAME | TYPE NAME) SERVICE_ACCOUNT",
        _CHANGED,
    ),
    Command(
        "set subject",
        "cmd.set:set_subject",
        "Update the user, group, or service account in a role binding or cluster role binding",
        "(-f FILENAME | TYPE NAME) [--user=username] [--group=groupname] [--serviceaccount=namespace:serviceaccountname]",
        _CHANGED + SUBJECTS,
    ),
)
