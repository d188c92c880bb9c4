# No setting came with d40a413.
