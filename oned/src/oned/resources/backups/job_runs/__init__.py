"""The runs of backup jobs.

members    adds and removes a job's VMs, and queues their backups
survey     what a job must know about its VMs
schedules  a job's scheduled actions
"""
