"""Parses the body of an HTML form, for `event.form` and `event.files`."""

import io
import re

from _bramble.request import Fields, url_fields


class Upload(io.BytesIO):
    """A file in a form."""

    def __init__(self, content: bytes, filename: str, content_type: str) -> None:
        super().__init__(content)
        self.filename, self.content_type = filename, content_type

    def save(self, path: str) -> None:
        with open(path, "wb") as file:
            file.write(self.getvalue())


def parameters(header: str) -> dict[str, str]:
    """Returns the parameters of a header such as `form-data; name="pet"`."""
    found = re.findall(r';\s*([\w*-]+)\s*=\s*(?:"((?:[^"\\]|\\.)*)"|([^;\s]*))', header)
    return {name.lower(): re.sub(r'\\(["\\])', r"\1", quoted).replace("%22", '"') or plain for name, quoted, plain in found}


def parse_form(content_type: str, body: bytes) -> dict[str, Fields]:
    """Returns the fields as `form` and the uploads as `files`. Both are empty if the body is not a form."""
    kind = content_type.partition(";")[0].strip().lower()
    fields = url_fields(body.decode("latin-1")) if kind == "application/x-www-form-urlencoded" else []
    files = []
    if kind == "multipart/form-data" and (boundary := parameters(content_type).get("boundary")):
        # The first piece precedes the first part, and the last one follows the closing boundary.
        for part in re.split(rb"(?:\A|\r\n)--" + re.escape(boundary.encode("latin-1")) + rb"(?=--|[ \t]*\r\n)", body)[1:-1]:
            head, _, content = part.partition(b"\r\n\r\n")
            lines = (line.partition(":") for line in head.decode(errors="replace").split("\r\n"))
            headers = {name.strip().lower(): value.strip() for name, _, value in lines}
            about = parameters(headers.get("content-disposition", ""))
            if "name" in about and "filename" in about:
                files.append((about["name"], Upload(content, about["filename"], headers.get("content-type", ""))))
            elif "name" in about:
                fields.append((about["name"], content.decode(errors="replace")))
    return {"form": Fields(fields), "files": Fields(files)}
