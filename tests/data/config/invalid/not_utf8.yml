# expect: FILE:2: this line is not UTF-8; save the file as UTF-8
listen: ÿþ
