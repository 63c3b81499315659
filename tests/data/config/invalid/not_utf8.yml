# expect: FILE:2: not YAML: invalid leading UTF-8 octet (save the file as UTF-8)
listen: ÿþ
