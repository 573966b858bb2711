"""What the hub queues for a member."""

from unittest.mock import Mock

from minik8s.addons.federation.member import Member, Work
from minik8s.kubeclient.config.kubeconfig import Config


async def test_a_template_that_changes_from_one_to_true_is_sent_again():
    member = Member(Mock(), {"metadata": {"name": "a"}}, Config(server="http://127.0.0.1:1"))
    queue = vars(member)["_queue"] = Mock()
    for value in (1, 1, True):
        member.submit("ref", Work({"spec": {"enabled": value}}))
    await member.close()
    assert queue.add.call_count == 2
