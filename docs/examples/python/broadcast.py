"""Each instance has a group of its own, so each gets every message. This needs no exchange."""
from itertools import islice

from cluster import create_topic, receive, send

create_topic("prices")
send("prices", "tea", "3.50")
send("prices", "coffee", "4.20")

for instance in ["shop-1", "shop-2"]:
    for price in islice(receive("prices", group=f"prices-{instance}"), 2):
        print(f"{instance}: {price.key} {price.value}")
