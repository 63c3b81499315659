"""Calls ledger.exs through the client of openapi-python-client, and prints what generators.test.js expects."""

import sys
from datetime import datetime, timezone

from generated import Client, models
from generated.api.ledger import ledger_order, ledger_payments, ledger_profile, ledger_rows, ledger_save, ledger_usage

client = Client(base_url=sys.argv[1])

nobody = ledger_profile.sync(client=client, body=models.LedgerProfileBody(nick=None))
print("nil", nobody.nick or "-", nobody.role or "-", nobody.boss or "-")
ann = ledger_profile.sync(client=client, body=models.LedgerProfileBody(nick="ann"))
print("values", ann.nick, ann.role, ann.boss.id, ann.tags[0])

(row,) = ledger_rows.sync(client=client, body=models.LedgerRowsBody())
print("records", row.id, row.title or "-", row.rows[0].title)

card, _, transfer = ledger_payments.sync(client=client, body=models.LedgerPaymentsBody())
print("union", card.kind, card.last4, transfer.cents)

at = datetime(2026, 3, 1, 10, tzinfo=timezone.utc)
usage = ledger_usage.sync(client=client, body=models.LedgerUsageBody(bytes_=3_000_000_000, at=at))
print("numbers", usage.bytes_, usage.share)
print("dates", usage.day.isoformat(), usage.at.hour)
print("scalars", usage.state, usage.code)

sold_out, too_many = (ledger_order.sync(client=client, body=models.LedgerOrderBody(count=count)) for count in (1, 9))
print("declared", sold_out.code, too_many.code, too_many.details.max_)
print("fields", ledger_save.sync(client=client, body=models.LedgerSaveBody()).details["email"][0])
