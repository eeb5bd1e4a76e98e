"""A FastAPI app that sends with both clients, and runs a worker for as long as the server runs."""

import asyncio
import os
from contextlib import asynccontextmanager

from fastapi import FastAPI

from quorate import AsyncClient, Client

client, async_client = Client(), AsyncClient()


@asynccontextmanager
async def lifespan(_):
    async with async_client:
        topic = os.environ["TOPIC"]
        worker = asyncio.create_task(async_client.consume(topic, lambda _: None, group=topic))
        yield
    await worker


app = FastAPI(lifespan=lifespan)


@app.get("/{topic}/{value}")
def send(topic: str, value: int):
    return client.send(topic, value).id


@app.get("/async/{topic}/{value}")
async def send_async(topic: str, value: int):
    return (await async_client.send(topic, value)).id
