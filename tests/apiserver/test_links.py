"""Rewriting of links in proxied HTML pages."""

import gzip
import os
import time
import zlib
from collections.abc import AsyncIterator
from types import SimpleNamespace
from typing import Any

import pytest

from minik8s.apiserver.handlers.subresources import pages
from minik8s.apiserver.handlers.subresources.links import MAX_TAG, Links, Rewriter
from minik8s.net.httpstream import HttpError

PREFIX = "/api/v1/namespaces/default/services/web/proxy"
LINKS = Links(PREFIX, "10.1.2.3:8080", "localhost:8001")


@pytest.mark.parametrize(
    ("url", "wanted"),
    [
        ("/style.css", f"{PREFIX}/style.css"),
        ("/", f"{PREFIX}/"),
        ("/a/?b=c#d", f"{PREFIX}/a/?b=c#d"),
        ("http://10.1.2.3:8080/a", f"{PREFIX}/a"),
        ("http://localhost:8001/a", f"http://localhost:8001{PREFIX}/a"),
        (f"{PREFIX}/a", f"{PREFIX}/a"),
        ("style.css", "style.css"),
        ("../up", "../up"),
        ("https://example.com/a", "https://example.com/a"),
        ("//example.com/a", "//example.com/a"),
        ("mailto:a@example.com", "mailto:a@example.com"),
        ("http://[broken/", "http://[broken/"),
        ("", ""),
    ],
)
def test_only_absolute_paths_on_the_backends_own_host_are_rewritten(url: str, wanted: str) -> None:
    assert LINKS.url(url) == wanted


def upper(text: str) -> str:
    return Rewriter(str.upper).feed(text.encode("latin-1"), last=True).decode("latin-1")


PAGES = pytest.mark.parametrize(
    ("page", "wanted"),
    [
        ("<a href='/x' title='/x'>/x</a>", "<a href='/X' title='/x'>/x</a>"),
        ('<A HREF="/x">', '<A HREF="/X">'),
        ("<img src=/x alt=/x>", "<img src=/X alt=/x>"),
        ('<img longdesc="l" src="/x"/>', '<img longdesc="L" src="/X"/>'),
        ('<a href="/x?a=1&amp;b=2">', '<a href="/X?A=1&amp;B=2">'),
        ('<p href="/x">', '<p href="/x">'),
        ("<!-- <a href='/x'> --><a href='/y'>", "<!-- <a href='/x'> --><a href='/Y'>"),
        (
            "<script src='/s'>'<a href=\"/x\">'</script><a href='/y'>",
            "<script src='/S'>'<a href=\"/x\">'</script><a href='/Y'>",
        ),
        ("1 < 2 <a href='/x'>", "1 < 2 <a href='/X'>"),
        ("<a href='/x", "<a href='/x"),
        ("<a href='/x' <a href='/y'>", "<a href='/X' <a href='/Y'>"),
        ("<!-- <a href='/x'>", "<!-- <a href='/x'>"),
        (
            "<!DOCTYPE html><TITLE><a href='/x'></Title><a href='/y'>",
            "<!DOCTYPE html><TITLE><a href='/x'></Title><a href='/Y'>",
        ),
        ("<a = href='/x'> <a href='/y'>", "<a = href='/x'> <a href='/Y'>"),
        ("", ""),
    ],
)


@PAGES
def test_only_url_attributes_are_rewritten(page: str, wanted: str) -> None:
    assert upper(page) == wanted


@PAGES
def test_rewriting_does_not_depend_on_chunk_boundaries(page: str, wanted: str) -> None:
    for size in (1, 2, 3, 7):
        rewriter = Rewriter(str.upper)
        pieces = [rewriter.feed(page[at : at + size].encode("latin-1")) for at in range(0, len(page), size)]
        assert b"".join([*pieces, rewriter.feed(b"", last=True)]) == wanted.encode("latin-1"), f"in pieces of {size}"


@pytest.mark.parametrize("piece", ["<", "<a ", "<a href='", '<a href="x" ', '<a href="x">', "<!-", "<a b=", "<script>"])
def test_rewriting_a_hostile_page_takes_linear_time(piece: str) -> None:
    """CPU time is compared, because a step count would miss the work inside regular expressions."""

    def cost(count: int) -> float:
        began = time.thread_time()
        upper(piece * count)
        return time.thread_time() - began

    # For 100 times the input, linear work takes 100 times as long and quadratic work 10,000 times.
    assert cost(50_000) < 1000 * cost(500) + 0.05


def test_an_unterminated_tag_is_not_buffered_without_limit() -> None:
    """An image may be a data URL of megabytes, and a hostile page may never close a tag."""
    rewriter, sent = Rewriter(str.upper), 0
    for piece in (b"<img src='", *[b"x" * 10_000] * 20):
        sent += len(piece) - len(rewriter.feed(piece))
        assert sent <= MAX_TAG + len(piece), "what is held back is bounded"
    assert rewriter.feed(b"'><a href='/y'>") == b"'><a href='/Y'>"


# --- whole responses


def answer(body: bytes, encoding: str = "", size: int = 1000) -> Any:
    async def chunks() -> AsyncIterator[bytes]:
        for at in range(0, len(body), size):
            yield body[at : at + size]

    return SimpleNamespace(headers={"content-encoding": encoding}, length=len(body), body=chunks)


async def passed(body: bytes, encoding: str = "", size: int = 1000) -> bytes:
    """Return the rewritten page, asserting that its reported length is correct or absent."""
    chunks, length = await pages.changed(answer(body, encoding, size), LINKS)
    found = b"".join([chunk async for chunk in chunks])
    assert length in (None, len(found))
    return found


async def test_link_rewriting_preserves_bytes_of_any_encoding() -> None:
    page = "<a href='/é'>".encode() + bytes(range(256))
    assert await passed(page) == page.replace(b"'/", f"'{PREFIX}/".encode(), 1)


async def test_a_long_page_is_rewritten_completely() -> None:
    page = b"<a href='/x'>\n" * 100_000
    assert await passed(page, size=7_777) == page.replace(b"'/", f"'{PREFIX}/".encode())


async def test_compressed_pages_are_rewritten() -> None:
    page, wanted = b"<a href='/x'>" * 10_000, f"<a href='{PREFIX}/x'>".encode() * 10_000
    assert gzip.decompress(await passed(gzip.compress(page), "gzip")) == wanted
    raw = zlib.compressobj(wbits=-15)
    deflated = raw.compress(page) + raw.flush()
    assert zlib.decompress(await passed(deflated, "deflate"), -15) == wanted


async def test_pages_that_cannot_be_rewritten_pass_through_unchanged() -> None:
    page = b"<a href='/x'>"
    for body, encoding in (
        (b"not gzip", "gzip"),
        (page, "br"),
        (b"", "gzip"),
    ):
        assert await passed(body, encoding) == body


@pytest.mark.parametrize("filler", [bytes(5 << 20), os.urandom(150_000).hex().encode() * 2], ids=["unpacked", "packed"])
async def test_a_large_compressed_page_is_rewritten_to_its_end(filler: bytes) -> None:
    body = gzip.compress(filler, 1) + gzip.compress(b"<a href='/x'>")
    assert gzip.decompress(await passed(body, "gzip")) == filler + f"<a href='{PREFIX}/x'>".encode()


@pytest.mark.parametrize("body", [gzip.compress(b"page")[:-5], gzip.compress(b"page") + b"rubbish"], ids=["cut", "bad"])
async def test_a_broken_compressed_page_does_not_end_as_a_whole_one(body: bytes) -> None:
    with pytest.raises(HttpError):
        await passed(body, "gzip")
