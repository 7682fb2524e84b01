print("Willkommen!")
name = input("Wie heißt du? ")
print(f"Hallo, {name}!")
