// A Velero plugin that snapshots the hostPath volumes of a kind cluster, as a cloud's plugin snapshots its disks.
//
// A volume is "NODE:FOLDER". Its snapshot is a copy on the same node, made while that node is paused, so it is of one
// instant. Snapshots and the volumes made from them are below the folder that the location's setting "folder" names.
package main

import (
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path"
	"strings"

	"github.com/sirupsen/logrus"
	"github.com/vmware-tanzu/velero/pkg/plugin/framework"
	core "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
)

type snapshotter struct{ folder string }

func main() {
	create := func(logrus.FieldLogger) (any, error) { return &snapshotter{}, nil }
	framework.NewServer().RegisterVolumeSnapshotter("onezone.dev/kind", create).Serve()
}

func (s *snapshotter) Init(config map[string]string) error {
	if s.folder = config["folder"]; !path.IsAbs(s.folder) {
		return errors.New("the setting folder must be an absolute path")
	}
	return nil
}

func (s *snapshotter) GetVolumeID(object runtime.Unstructured) (string, error) {
	var volume core.PersistentVolume
	err := runtime.DefaultUnstructuredConverter.FromUnstructured(object.UnstructuredContent(), &volume)
	if err != nil || volume.Spec.HostPath == nil || volume.Spec.NodeAffinity == nil {
		return "", err
	}
	node := volume.Spec.NodeAffinity.Required.NodeSelectorTerms[0].MatchExpressions[0].Values[0]
	return node + ":" + volume.Spec.HostPath.Path, nil
}

func (s *snapshotter) SetVolumeID(object runtime.Unstructured, volume string) (runtime.Unstructured, error) {
	_, folder, _ := strings.Cut(volume, ":")
	return object, unstructured.SetNestedField(object.UnstructuredContent(), folder, "spec", "hostPath", "path")
}

func (s *snapshotter) GetVolumeInfo(_, _ string) (string, *int64, error) {
	return "folder", nil, nil
}

func (s *snapshotter) CreateSnapshot(volume, _ string, _ map[string]string) (string, error) {
	node, _, _ := strings.Cut(volume, ":")
	if _, err := run("docker", "pause", node); err != nil {
		return "", err
	}
	snapshot, copyErr := s.clone(volume)
	_, err := run("docker", "unpause", node)
	return snapshot, errors.Join(copyErr, err)
}

func (s *snapshotter) CreateVolumeFromSnapshot(snapshot, _, _ string, _ *int64) (string, error) {
	return s.clone(snapshot)
}

func (s *snapshotter) DeleteSnapshot(snapshot string) error {
	node, folder, _ := strings.Cut(snapshot, ":")
	_, err := run("docker", "exec", node, "rm", "-rf", path.Join(s.folder, path.Base(folder)))
	return err
}

// clone copies a volume or a snapshot to a new folder of its node, which may be paused, and returns the copy's ID.
func (s *snapshotter) clone(id string) (string, error) {
	node, source, _ := strings.Cut(id, ":")
	process, err := run("docker", "inspect", "-f", "{{.State.Pid}}", node)
	if err != nil {
		return "", err
	}
	root, target := "/proc/"+process+"/root", path.Join(s.folder, rand.Text())
	if err := os.MkdirAll(root+s.folder, 0o755); err != nil {
		return "", err
	}
	_, err = run("cp", "-a", root+source, root+target)
	return node + ":" + target, err
}

func run(program string, arguments ...string) (string, error) {
	output, err := exec.Command(program, arguments...).CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("%s %v: %w: %s", program, arguments, err, output)
	}
	return strings.TrimSpace(string(output)), nil
}
