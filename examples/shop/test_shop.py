from pathlib import Path
from urllib.request import urlopen

PROJECT = Path(__file__).parent


def test_the_shop_answers(cluster, namespace):
    cluster.build_image(PROJECT, "shop:1")
    cluster.apply(PROJECT / "shop.yaml")
    cluster.wait_for("deployment/shop", "Available")
    with cluster.port_forward("service/shop", 80) as port, urlopen(f"http://127.0.0.1:{port}/") as response:
        assert b"from the shop" in response.read()
