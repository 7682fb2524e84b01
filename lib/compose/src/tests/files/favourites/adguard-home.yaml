services:
  adguardhome:
    image: adguard/adguardhome
    ports: ["53:53/tcp", "53:53/udp", "67:67/udp", "68:68/udp", "80:80/tcp", "443:443/tcp", "443:443/udp", "3000:3000/tcp", "853:853/tcp"]
    volumes: [/srv/adguard/work:/opt/adguardhome/work, /srv/adguard/conf:/opt/adguardhome/conf]
    restart: unless-stopped
