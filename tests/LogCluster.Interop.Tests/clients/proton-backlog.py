"""Sends or receives a numbered backlog with Qpid Proton. Usage: proton-backlog.py URL QUEUE send|receive COUNT"""
import sys

from proton import Message
from proton.utils import BlockingConnection

url, queue, role, count = sys.argv[1:]
connection = BlockingConnection(url)
link = connection.create_sender(queue) if role == "send" else connection.create_receiver(queue, credit=10)
for number in range(int(count)):
    body = bytes([number]) * 300_000
    if role == "send":
        link.send(Message(body=body, inferred=True, properties={"number": number}))
    else:
        message = link.receive()
        assert (message.properties["number"], bytes(message.body)) == (number, body)
        link.accept()
connection.close()
