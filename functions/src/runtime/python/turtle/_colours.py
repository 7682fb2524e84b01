"""Converts the colours that Tk accepts to SVG's notation."""

# The names of CSS, which Tk shares, and the brightest of each of X11's four numbered shades.
TABLE = """
aliceblue:f0f8ff antiquewhite:faebd7 aqua:00ffff aquamarine:7fffd4 azure:f0ffff beige:f5f5dc bisque:ffe4c4 black:000000
blanchedalmond:ffebcd blue:0000ff blueviolet:8a2be2 brown:a52a2a burlywood:deb887 cadetblue:5f9ea0 chartreuse:7fff00 chocolate:d2691e
coral:ff7f50 cornflowerblue:6495ed cornsilk:fff8dc crimson:dc143c cyan:00ffff darkblue:00008b darkcyan:008b8b darkgoldenrod:b8860b
darkgray:a9a9a9 darkgreen:006400 darkgrey:a9a9a9 darkkhaki:bdb76b darkmagenta:8b008b darkolivegreen:556b2f darkorange:ff8c00
darkorchid:9932cc darkred:8b0000 darksalmon:e9967a darkseagreen:8fbc8f darkslateblue:483d8b darkslategray:2f4f4f darkslategrey:2f4f4f
darkturquoise:00ced1 darkviolet:9400d3 deeppink:ff1493 deepskyblue:00bfff dimgray:696969 dimgrey:696969 dodgerblue:1e90ff
firebrick:b22222 floralwhite:fffaf0 forestgreen:228b22 fuchsia:ff00ff gainsboro:dcdcdc ghostwhite:f8f8ff gold:ffd700 goldenrod:daa520
gray:808080 green:008000 greenyellow:adff2f grey:808080 honeydew:f0fff0 hotpink:ff69b4 indianred:cd5c5c indigo:4b0082 ivory:fffff0
khaki:f0e68c lavender:e6e6fa lavenderblush:fff0f5 lawngreen:7cfc00 lemonchiffon:fffacd lightblue:add8e6 lightcoral:f08080
lightcyan:e0ffff lightgoldenrod:eedd82 lightgoldenrodyellow:fafad2 lightgray:d3d3d3 lightgreen:90ee90 lightgrey:d3d3d3 lightpink:ffb6c1
lightsalmon:ffa07a lightseagreen:20b2aa lightskyblue:87cefa lightslateblue:8470ff lightslategray:778899 lightslategrey:778899
lightsteelblue:b0c4de lightyellow:ffffe0 lime:00ff00 limegreen:32cd32 linen:faf0e6 magenta:ff00ff maroon:800000 mediumaquamarine:66cdaa
mediumblue:0000cd mediumorchid:ba55d3 mediumpurple:9370db mediumseagreen:3cb371 mediumslateblue:7b68ee mediumspringgreen:00fa9a
mediumturquoise:48d1cc mediumvioletred:c71585 midnightblue:191970 mintcream:f5fffa mistyrose:ffe4e1 moccasin:ffe4b5 navajowhite:ffdead
navy:000080 navyblue:000080 oldlace:fdf5e6 olive:808000 olivedrab:6b8e23 orange:ffa500 orangered:ff4500 orchid:da70d6
palegoldenrod:eee8aa palegreen:98fb98 paleturquoise:afeeee palevioletred:db7093 papayawhip:ffefd5 peachpuff:ffdab9 peru:cd853f
pink:ffc0cb plum:dda0dd powderblue:b0e0e6 purple:800080 rebeccapurple:663399 red:ff0000 rosybrown:bc8f8f royalblue:4169e1
saddlebrown:8b4513 salmon:fa8072 sandybrown:f4a460 seagreen:2e8b57 seashell:fff5ee sienna:a0522d silver:c0c0c0 skyblue:87ceeb
slateblue:6a5acd slategray:708090 slategrey:708090 snow:fffafa springgreen:00ff7f steelblue:4682b4 tan:d2b48c teal:008080 thistle:d8bfd8
tomato:ff6347 turquoise:40e0d0 violet:ee82ee violetred:d02090 wheat:f5deb3 white:ffffff whitesmoke:f5f5f5 yellow:ffff00
yellowgreen:9acd32
antiquewhite1:ffefdb aquamarine1:7fffd4 azure1:f0ffff bisque1:ffe4c4 blue1:0000ff brown1:ff4040 burlywood1:ffd39b cadetblue1:98f5ff
chartreuse1:7fff00 chocolate1:ff7f24 coral1:ff7256 cornsilk1:fff8dc cyan1:00ffff darkgoldenrod1:ffb90f darkolivegreen1:caff70
darkorange1:ff7f00 darkorchid1:bf3eff darkseagreen1:c1ffc1 darkslategray1:97ffff deeppink1:ff1493 deepskyblue1:00bfff dodgerblue1:1e90ff
firebrick1:ff3030 gold1:ffd700 goldenrod1:ffc125 green1:00ff00 honeydew1:f0fff0 hotpink1:ff6eb4 indianred1:ff6a6a ivory1:fffff0
khaki1:fff68f lavenderblush1:fff0f5 lemonchiffon1:fffacd lightblue1:bfefff lightcyan1:e0ffff lightgoldenrod1:ffec8b lightpink1:ffaeb9
lightsalmon1:ffa07a lightskyblue1:b0e2ff lightsteelblue1:cae1ff lightyellow1:ffffe0 magenta1:ff00ff maroon1:ff34b3 mediumorchid1:e066ff
mediumpurple1:ab82ff mistyrose1:ffe4e1 navajowhite1:ffdead olivedrab1:c0ff3e orange1:ffa500 orangered1:ff4500 orchid1:ff83fa
palegreen1:9aff9a paleturquoise1:bbffff palevioletred1:ff82ab peachpuff1:ffdab9 pink1:ffb5c5 plum1:ffbbff purple1:9b30ff red1:ff0000
rosybrown1:ffc1c1 royalblue1:4876ff salmon1:ff8c69 seagreen1:54ff9f seashell1:fff5ee sienna1:ff8247 skyblue1:87ceff slateblue1:836fff
slategray1:c6e2ff snow1:fffafa springgreen1:00ff7f steelblue1:63b8ff tan1:ffa54f thistle1:ffe1ff tomato1:ff6347 turquoise1:00f5ff
violetred1:ff3e96 wheat1:ffe7ba yellow1:ffff00
"""
NAMED = dict(entry.split(":") for entry in TABLE.split())
SHADES = {"2": 0.932, "3": 0.804, "4": 0.548}


def from_channels(channels: "list[float]") -> str:
    """Returns the colour with these amounts of red, green and blue, from 0 to 255."""
    return "#" + "".join(f"{round(channel):02x}" for channel in channels)


def to_svg(colour: str) -> "str | None":
    """Returns `#rrggbb`, `none` for the empty string, or None if the colour is unknown."""
    name = colour.lower().replace(" ", "")
    if not name:
        return "none"
    if name[0] == "#":
        digits, width = name[1:], len(name) // 3
        if len(digits) not in (3, 6, 9, 12) or digits.strip("0123456789abcdef"):
            return None
        return "#" + "".join((digits[start : start + width] * 2)[:2] for start in range(0, len(digits), width))
    if name in NAMED:
        return "#" + NAMED[name]
    if name[:4] in ("gray", "grey") and name[4:].isdecimal() and int(name[4:]) <= 100:
        return from_channels([int(name[4:]) * 2.55] * 3)
    if name[-1] in SHADES and name[:-1] + "1" in NAMED:
        return from_channels([channel * SHADES[name[-1]] for channel in bytes.fromhex(NAMED[name[:-1] + "1"])])
    return None
