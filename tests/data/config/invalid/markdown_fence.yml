# expect: FILE:2: not YAML: while scanning for the next token, found character that cannot start any token (remove the lines with ```, which belong to Markdown)
```yaml
listen: {port: 4000}
```
