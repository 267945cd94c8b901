"""Publishes a message to the durable queue jobs at one address, relays it over AMQP 1.0, and prints it as it arrives at another."""
import argparse
import base64
import json
import ssl
import tempfile
import urllib.request

import pika
import proton.utils

parser = argparse.ArgumentParser(description=__doc__)
parser.add_argument("addresses", nargs="+", help="HOST:PORT; the first publishes, the last consumes")
parser.add_argument("--login", default="guest:guest")
parser.add_argument("--vhost", default="/")
parser.add_argument("--ca", help="the authority as PEM; turns TLS on")
parser.add_argument("--name", help="the name in the certificate, if it is not the host")
parser.add_argument("--management", help="a URL; also prints the queues that the management API lists")
args = parser.parse_args()
tls = args.ca and ssl.create_default_context(cadata=args.ca)


def connect(address):
    host, port = address.split(":")
    login = pika.PlainCredentials(*args.login.split(":", 1))
    options = tls and pika.SSLOptions(tls, args.name or host)
    return pika.BlockingConnection(pika.ConnectionParameters(host, int(port), args.vhost, login, ssl_options=options, connection_attempts=5))


def connect_1_0(address):
    user, password = args.login.split(":", 1)
    options = {"user": user, "password": password, "allowed_mechs": "PLAIN", "virtual_host": f"vhost:{args.vhost}"}
    if not tls:
        return proton.utils.BlockingConnection(f"amqp://{address}", allow_insecure_mechs=True, **options)
    with tempfile.NamedTemporaryFile("w", buffering=1) as authority:
        print(args.ca, file=authority)
        domain = proton.SSLDomain(proton.SSLDomain.MODE_CLIENT)
        domain.set_trusted_ca_db(authority.name)
    domain.set_peer_authentication(proton.SSLDomain.VERIFY_PEER)
    return proton.utils.BlockingConnection(f"amqps://{address}", ssl_domain=domain, sni=args.name or address.split(":")[0], **options)


def relay(connection):
    receiver = connection.create_receiver("/queues/jobs")
    message = receiver.receive(timeout=60)
    receiver.accept()
    receiver.close()
    connection.create_sender("/queues/jobs").send(message)
    connection.close()


with connect(args.addresses[0]) as connection:
    channel = connection.channel()
    channel.confirm_delivery()
    channel.queue_declare("jobs", durable=True)
    channel.basic_publish("", "jobs", "Hello from AMQP", mandatory=True)

relay(connect_1_0(args.addresses[0]))

with connect(args.addresses[-1]) as connection:
    channel = connection.channel()
    delivery, _, body = next(channel.consume("jobs", inactivity_timeout=60))
    channel.basic_ack(delivery.delivery_tag)
    print(body.decode())

if args.management:
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=tls))
    opener.addheaders = [("Authorization", "Basic " + base64.b64encode(args.login.encode()).decode())]
    print("queues:", *(queue["name"] for queue in json.load(opener.open(args.management + "/api/queues", timeout=60))))
