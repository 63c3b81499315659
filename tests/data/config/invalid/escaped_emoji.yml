# expect: FILE:2: not YAML: while parsing a quoted scalar, found invalid Unicode character escape code (write an emoji itself, not as two \u escapes; Python's json.dump needs ensure_ascii=False)
{"functions": [{"match": "shop/*", "description": "\ud83d\ude00"}]}
