# Two VMs with their image, network and template. See docs/how-to/terraform-and-ansible.md.
# The modules read ONE_URL, ONE_USERNAME and ONE_PASSWORD. For HTTPS, name the CA that
# 'onezone connect' has saved: REQUESTS_CA_BUNDLE=~/.one/trusted/HOST_2633/ca.crt
- name: Run two web servers
  hosts: localhost
  gather_facts: false
  vars:
    image_path: /var/tmp/debian.qcow2
    datastore_id: 1
  tasks:
    - name: Import the image
      community.general.one_image:
        name: web
        create: true
        datastore_id: "{{ datastore_id }}"
        template: |
          PATH = "{{ image_path }}"
          DEV_PREFIX = vd

    - name: Create the network
      community.general.one_vnet:
        name: web
        template: |
          VN_MAD = bridge
          BRIDGE = br0
          GATEWAY = 192.0.2.1
          AR = [ TYPE = IP4, IP = 192.0.2.100, SIZE = 20 ]

    - name: Create the template
      community.general.one_template:
        name: web
        template: |
          CPU = 0.5
          VCPU = 1
          MEMORY = 512
          DISK = [ IMAGE = web ]
          NIC = [ NETWORK = web ]
          CONTEXT = [ NETWORK = YES, SSH_PUBLIC_KEY = "$USER[SSH_PUBLIC_KEY]" ]

    - name: Keep two VMs
      community.general.one_vm:
        template_name: web
        attributes:
          name: web-##
        labels: [web]
        count_labels: [web]
        exact_count: 2
