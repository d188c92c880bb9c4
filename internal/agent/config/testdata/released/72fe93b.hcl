# No setting came with 72fe93b.
