# Two hosts, a tenant, and one object called "one" of each kind.
onehost create {one|two} --im dummy --vm dummy --cluster default
file ds NAME=one\nDS_MAD=dummy\nTM_MAD=dummy
onedatastore create ds --cluster default
file ds NAME=scripts\nTYPE=FILE_DS\nDS_MAD=dummy\nTM_MAD=dummy
onedatastore create ds
file ds NAME=vault\nTYPE=BACKUP_DS\nDS_MAD=dummy\nTM_MAD=-
onedatastore create ds
oneimage create --name one --type datablock --size 8 --format qcow2 --prefix vd -d one
oneimage create --name script --type context --path /var/tmp/script --no-upload -d scripts
file net NAME=one\nVN_MAD=fw\nBRIDGE=br0\nAR=[TYPE=IP4, IP=10.0.0.10, SIZE=100]
onevnet create net --cluster default
file net NAME=one\nVN_MAD=bridge\nBRIDGE=br1
onevntemplate create net
file group NAME=one\nRULE=[PROTOCOL=TCP, RULE_TYPE=inbound, RANGE=22]
onesecgroup create group
file group NAME=one\nROLE=[NAME=web]
onevmgroup create group
file router NAME=one\nNIC=[NETWORK=one]
onevrouter create router
file hook NAME=one\nTYPE=api\nCALL=one.cluster.rename\nCOMMAND=/bin/true
onehook create hook
file market NAME=one\nMARKET_MAD=http\nBASE_URL=http://127.0.0.1:$PORT7\nPUBLIC_DIR=/srv/apps\nBRIDGE_LIST=one
onemarket create market
onemarketapp create --name one --description app --image one --marketplace one
onetemplate create --name one --cpu 0.1 --memory 64 --disk one --nic one --net_context
onetemplate instantiate one --name one
onebackupjob create --name one --description job --datastore vault --keep 2 --mode full
{onecluster|onevdc|onegroup} create one
oneuser create one a-secret
file label LABEL=x
