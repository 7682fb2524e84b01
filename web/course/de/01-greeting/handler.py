print("Ändere mich")

# Schritt 2: Frage nach einem Namen.

# Schritt 3: Begrüße die Person.
