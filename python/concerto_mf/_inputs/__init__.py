"""Converts the data that users pass, such as data frames, arrays and paths, into what the engine reads."""
