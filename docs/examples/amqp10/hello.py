"""Sends one message over AMQP 1.0 with Qpid Proton, and receives it. Usage: hello.py amqp://HOST:PORT"""
import sys

from proton import Message
from proton.utils import BlockingConnection

connection = BlockingConnection(sys.argv[1])
connection.create_sender("orders").send(Message(body="tea"))  # Returns when the message is durable.

receiver = connection.create_receiver("orders")
print("received:", receiver.receive().body)
receiver.accept()
connection.close()
