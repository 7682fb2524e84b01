#!/bin/sh
mkdir -p conf/empty/deeper conf/private state plugins guest owned notes site/cache site/empty
for file in conf/settings conf/private/key conf/start app.ini notes/text site/page; do
  echo draft >"$file"
done
echo secret | tee key >password
chmod 600 conf/private/key key
chmod 750 conf/start conf/private
chown -R 472:0 conf state plugins owned app.ini
chown -R 1000:1000 guest notes site key password
