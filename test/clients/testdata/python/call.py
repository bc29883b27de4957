"""Calls the service through the client of openapi-python-client. Usage: python call.py URL"""

import sys
from datetime import UTC, datetime
from typing import assert_type
from uuid import UUID

from chats import AuthenticatedClient
from chats.api.account import account_pay
from chats.api.chat import get_chat, say
from chats.api.workflow_report import (
    cancel_report,
    force_report,
    make_report,
    workflow_report_signalapproved,
    workflow_report_start,
    workflow_report_start2,
    workflow_report_status,
)
from chats.models import Chat, Empty, Message, Mood, Order, Payment, Problem, Progress, Report


def check_chats(client: AuthenticatedClient) -> None:
    at = datetime(2026, 1, 2, 3, 4, 5, tzinfo=UTC)
    message = Message(id=UUID(int=7), text="hi", mood=Mood.HAPPY, at=at, labels=["a"], image="AQI=", extra={"any": [1]})
    for _ in range(2):
        chat = say.sync("a/b", "python", client=client, body=message, idempotency_key="k")
        assert_type(chat, Chat | Problem | None)
        assert chat == Chat(author="ann", count=1, last=message), chat

    message.text = "rude"
    rude = say.sync("a/b", "python", client=client, body=message)
    assert isinstance(rude, Problem) and rude.detail == "the message is rude", rude

    brief = get_chat.sync("a/b", "python", client=client, brief=True)
    assert_type(brief, Chat | Problem | None)  # although the route can stream
    assert brief == Chat(author="ann", count=1, last=None), brief
    assert Chat.from_dict({"author": "", "count": 0, "last": None, "added": 1})["added"] == 1


def check_webhook(url: str) -> None:
    client = AuthenticatedClient(url, token="secret", prefix="", auth_header_name="X-Hook-Key")
    payment = Payment(account="python", cents=250)
    payment["added"] = True
    assert account_pay.sync(client=client, body=payment) == 250


def check_runs(client: AuthenticatedClient) -> None:
    slow = Order(title="", slow=True)
    assert make_report.sync("python-quick", client=client, body=Order(title="quick")) == Report(title="quick")
    assert workflow_report_status.sync("python-quick", client=client) == Progress(status="succeeded")

    pending = workflow_report_start.sync_detailed("python-slow", client=client, body=slow)
    assert (pending.status_code, pending.headers["Location"], pending.parsed) == (202, "/reports/python-slow", None), pending
    assert workflow_report_signalapproved.sync("python-slow", client=client, body=Order(title="approved")) == Empty()
    assert make_report.sync("python-slow", client=client, body=slow) == Report(title="approved")

    assert force_report.sync("python-forced", client=client, body=Order(title="forced")) == Empty()
    assert make_report.sync("python-forced", client=client, body=slow) == Report(title="forced")

    assert workflow_report_start2.sync("python-cancelled", client=client, body=slow) == Empty()
    assert cancel_report.sync("python-cancelled", client=client) == Empty()
    cancelled = make_report.sync("python-cancelled", client=client, body=slow)
    assert isinstance(cancelled, Problem) and cancelled.code == "run-cancelled", cancelled


def main(url: str) -> None:
    client = AuthenticatedClient(url, token="token-of-ann", raise_on_unexpected_status=True)
    check_chats(client)
    check_webhook(url)
    check_runs(client)


if __name__ == "__main__":
    main(sys.argv[1])
