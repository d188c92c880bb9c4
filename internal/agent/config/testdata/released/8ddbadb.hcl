# No setting came with 8ddbadb.
