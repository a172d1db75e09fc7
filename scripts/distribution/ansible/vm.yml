# SPDX-License-Identifier: GPL-2.0-or-later
# Creates a VM, corrects it and keeps it running. It uses the server and the login of virtx.
#
#     ansible-playbook vm.yml -e vm_name=web1 [--check]
- name: A VM of virtxd
  hosts: localhost
  gather_facts: false
  vars:
    virtx_objects:
      - kind: vm
        name: "{{ vm_name }}"
        state: running
        cpus: { model: maximum, cores: 1 }
        memory: 1GiB
        disks: [{ size: 8GiB }] # with `image: NAME` it begins as a copy of that image
        custom: { role: web }
  tasks:
    - name: Apply the objects
      ansible.builtin.command:
        cmd: virtx apply - --output json {{ '--dry-run' if ansible_check_mode else '' }}
        stdin: "{{ virtx_objects | to_json }}"
      check_mode: false # virtx does the dry run
      register: applied
      failed_when: applied.rc not in [0, 2] or not applied.stdout
      changed_when: applied.stdout | default('[]', true) | from_json | length > 0

    - name: Show the differences
      when: applied is changed
      ansible.builtin.debug:
        var: applied.stderr_lines
