"""Which pods make room for a critical one."""

from minik8s.kubelet.eviction.preemption import victims
from tests.kubelet.making import container, pod


def test_a_pod_is_spared_if_a_later_victim_frees_enough():
    def requesting(name, cpu, priority):
        return pod(container(resources={"requests": {"cpu": cpu}}), name=name, priority=priority)

    small = requesting("small", "1", 0)
    large = requesting("large", "3", 1)
    critical = requesting("critical", "3", 2)
    allocatable = {"cpu": "4", "memory": "1Gi", "pods": "10"}
    assert victims(critical, allocatable, [small, large], lambda other: True) == [large]
    assert victims(critical, allocatable, [small, large], lambda other: other is small) == []
