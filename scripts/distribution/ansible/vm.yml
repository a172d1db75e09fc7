# SPDX-License-Identifier: GPL-2.0-or-later
# Makes sure that a VM exists and runs. A second run changes nothing.
#
#     VIRTX_TOKEN=… ansible-playbook vm.yml -e api=https://virt1:8080 -e authority=virt1.pem -e vm_name=web1
- name: A VM of virtxd
  hosts: localhost
  gather_facts: false
  module_defaults:
    ansible.builtin.uri:
      ca_path: "{{ authority }}"
      headers:
        Authorization: Bearer {{ lookup('env', 'VIRTX_TOKEN') }}
      timeout: 600
  tasks:
    - name: Look for the VM
      ansible.builtin.uri:
        url: "{{ api }}/vms?name={{ vm_name | urlencode }}"
      register: list

    # The filter also finds longer names.
    - name: Take the VM with this very name
      ansible.builtin.set_fact:
        found: "{{ list.json['items'] | selectattr('fields.name', '==', vm_name) | list }}"

    - name: Create the VM
      when: found | length == 0
      ansible.builtin.uri:
        url: "{{ api }}/vms"
        method: POST
        body_format: json
        body:
          vmdef:
            name: "{{ vm_name }}"
            cpudef: { model: maximum, nodes: 1, sockets: 1, cores: 1, threads: 1 }
            memory: { total: 1024 }
            # A thin disk of 8 GiB that virtxd manages. With `image: NAME` it begins as a copy of that image.
            osdisk: { path: "/vms/ds/{{ vm_name }}/root.qcow2", man: 1, prov: 1, size: 8192 }
            custom: [{ name: role, value: web }]
        status_code: 201
      register: created
      changed_when: true

    - name: Start the VM
      when: found | length == 0 or found[0].fields.runstate == 2 # poweroff
      ansible.builtin.uri:
        url: "{{ api }}/vms/{{ found[0].uuid if found else created.json }}/runstate/boot"
        method: POST
        status_code: 204
      changed_when: true
