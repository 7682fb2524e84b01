#!/bin/sh
echo FROM_DOT_ENV=draft >.env
printf '%s\n' 'STAGE=draft' "SPACED='a b'" >settings.env
