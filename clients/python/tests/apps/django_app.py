"""A Django site whose views send a record between two queries."""

from django.conf import settings
from django.core.asgi import get_asgi_application
from django.core.wsgi import get_wsgi_application
from django.db import connection
from django.http import HttpResponse
from django.urls import path

from quorate import Client

settings.configure(
    ROOT_URLCONF=__name__,
    ALLOWED_HOSTS=["*"],
    DATABASES={"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": ":memory:"}},
)
client = Client()


def send(request, topic, value):
    connection.cursor().execute("select 1")
    sent = client.send(topic, value)
    connection.cursor().execute("select 1")
    return HttpResponse(sent.id)


urlpatterns = [path("<topic>/<int:value>", send)]
wsgi, asgi = get_wsgi_application(), get_asgi_application()
