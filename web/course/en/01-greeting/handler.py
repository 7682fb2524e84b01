print("Change me")

# Step 2: ask for a name.

# Step 3: greet that person.
