def handle(req):
    name = req.strip() or "world"
    return f"Hello, {name}!"
