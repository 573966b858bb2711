"""``/metrics/slis`` of the components that have only a health server."""

from minik8s.componentbase.health import HealthServer
from tests.componentbase.asgi import ask


async def test_latest_result_and_totals_of_each_check_are_served() -> None:
    results = iter(["waiting", "waiting", None])
    server = HealthServer("127.0.0.1", 0)
    server.add_check("informers", lambda: next(results), ready_only=True)
    await server.start()
    try:
        for _ in range(3):
            await ask(server, "/readyz")
        lines = (await ask(server, "/metrics/slis")).text.splitlines()
    finally:
        await server.stop()
    assert [line for line in lines if "informers" in line] == [
        'kubernetes_healthcheck{name="informers",type="readyz"} 1.0',
        'kubernetes_healthchecks_total{name="informers",status="error",type="readyz"} 2.0',
        'kubernetes_healthchecks_total{name="informers",status="success",type="readyz"} 1.0',
    ]
