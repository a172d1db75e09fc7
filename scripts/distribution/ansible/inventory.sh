#!/bin/sh
# SPDX-License-Identifier: GPL-2.0-or-later
# The VMs of the cluster as an inventory of Ansible: ansible-playbook -i inventory.sh site.yml
# Ansible's arguments are not needed, because the list has the variables of all VMs.
exec virtx vm inventory
