"""`POST /ITEM` orders an item and returns the order's number. `GET /` lists the orders that the worker has stored."""

import sys
from contextlib import closing
from http.server import BaseHTTPRequestHandler, HTTPServer

import psycopg2
import redis

queue = redis.Redis("queue", decode_responses=True)


def sql(query, *values):
    with closing(psycopg2.connect(host="shop_db", user="postgres")) as connection, connection:
        cursor = connection.cursor()
        cursor.execute(query, values)
        return cursor.fetchall()


class Api(BaseHTTPRequestHandler):
    def do_POST(self):
        number = queue.incr("number")
        queue.lpush("orders", f"{number} {self.path[1:]}")
        self.reply(str(number))

    def do_GET(self):
        self.reply(", ".join(f"{number} {item}" for number, item in sql("TABLE orders ORDER BY number")))

    def reply(self, text):
        self.wfile.write(f"HTTP/1.0 200 OK\r\n\r\n{text}".encode())


if sys.argv[1] == "api":
    HTTPServer(("", 8000), Api).serve_forever()
# An order leaves the queue only once it is stored. After an error, the worker exits and is restarted.
while order := queue.brpoplpush("orders", "orders"):
    sql("INSERT INTO orders VALUES (%s, %s) ON CONFLICT DO NOTHING RETURNING number", *order.split())
    queue.lrem("orders", 1, order)
