"""Reads users' files and URLs, and writes S3 objects, in child processes that can be killed.

download    examines or copies an image from a file or URL, with limited memory; begin here
urls        opens URLs, and blocks restricted addresses
unpacking   extracts, decompresses and converts disks
s3_objects  uploads or deletes an S3 object
"""
