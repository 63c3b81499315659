# expect: FILE:3: this alias (*name) has no complete anchor (&name) above it; a string that begins with * needs quotes
listen: &l {port: 4000}
drain: *other
