from minik8s.learn.lab import Lab

_ORDERS = {"monday": "3 apples for Ann", "tuesday": "2 pears for Bob"}
_PRICES = {"apple": "3", "pear": "4"}


def _write(lab: Lab, name: str, data: dict[str, str]) -> None:
    lab.apply({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name}, "data": data})


def setup(lab: Lab) -> None:
    for day in lab.mk8s("snapshot", "ls").split():
        if day in ("monday", "tuesday", "wednesday", "thursday"):  # of an earlier attempt
            lab.mk8s("snapshot", "rm", day)
    _write(lab, "orders", {"monday": _ORDERS["monday"]})
    lab.mk8s("snapshot", "save", "monday")
    _write(lab, "orders", _ORDERS)
    lab.mk8s("snapshot", "save", "tuesday")
    lab.delete("configmap/orders")
    lab.mk8s("snapshot", "save", "wednesday")
    _write(lab, "prices", _PRICES)


def check_orders(lab: Lab) -> None:
    """The latest orders are back."""
    data = lab.find("configmap/orders").get("data", {})
    days = [day for day, order in _ORDERS.items() if data.get(day) == order]
    lab.require(days, "The ConfigMap has none of the lost orders.")
    lab.require(days == list(_ORDERS), f"The ConfigMap has only the orders of {days[0]}.")


def check_prices(lab: Lab) -> None:
    """This morning's prices are still there."""
    lab.require(lab.find("configmap/prices").get("data") == _PRICES, "The ConfigMap prices holds something else.")
