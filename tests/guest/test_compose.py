"""``docker compose up`` as a plain user: the image is built on ``python:3.14-slim``, pulled from the mock Docker Hub."""

COMPOSE = "docker compose -f docker-compose.yml -f small.yml"
MK8S = "./mk8s --kubeconfig kubeconfig"


def test_compose_runs_nginx_behind_a_service(guest):
    try:
        guest.run(f"{COMPOSE} up --detach", timeout=3600)
        guest.run(f"until {COMPOSE} logs admin | grep -q Ready; do sleep 2; done")
        guest.run(f"{MK8S} create deployment nginx --image nginx && {MK8S} expose deployment nginx --port 80")
        guest.run(f"{MK8S} rollout status deployment/nginx")
        request = (
            r"until exec 3<>/dev/tcp/nginx/80; do sleep 1; done; printf 'GET / HTTP/1.0\r\n\r\n' >&3; head -n 1 <&3"
        )
        assert "200 OK" in guest.run(f"{MK8S} exec -i deployment/nginx -- bash", stdin=request).stdout
    finally:
        print(guest.run(f"{COMPOSE} logs --tail 5; {COMPOSE} down --volumes", check=False).stdout)
    assert guest.run("docker ps -aq; docker volume ls -q").stdout == ""
