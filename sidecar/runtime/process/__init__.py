"""What a process needs of the operating system: signals, cores, open files."""
