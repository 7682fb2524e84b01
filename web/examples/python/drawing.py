# Draw with a turtle

import turtle

turtle.color("purple", "gold")
turtle.begin_fill()
# Try other numbers, such as 36 and 170.
for _ in range(5):
    turtle.forward(200)
    turtle.right(144)
turtle.end_fill()
