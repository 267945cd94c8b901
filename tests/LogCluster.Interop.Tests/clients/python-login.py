"""Produces one record as alice with each SASL mechanism, and prints its offset. This client uses SaslHandshake version 0.

usage: python-login.py BOOTSTRAP CA-FILE PASSWORD TOKEN
"""
import sys
from types import SimpleNamespace

from kafka import KafkaProducer

bootstrap, authority, password, token = sys.argv[1:]
for mechanism in ["PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512", "OAUTHBEARER"]:
    producer = KafkaProducer(
        bootstrap_servers=bootstrap,
        security_protocol="SASL_SSL",
        ssl_cafile=authority,
        sasl_mechanism=mechanism,
        sasl_plain_username="alice",
        sasl_plain_password=password,
        sasl_oauth_token_provider=SimpleNamespace(token=lambda: token),
    )
    print(producer.send("python", b"hello").get(30).offset)
    producer.close()
