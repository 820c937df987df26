package api

// Generation identifies the content of a volume's copy.
type Generation struct {
	// Number rises with each empty start, restore and move, and when a slot joins the directory. It is based on the leader's
	// clock, so it also rises after the cluster was restored from an earlier state.
	Number uint64 `json:"number"`
	// Origin is the Number of the last empty start or restore. It is 0 for data from before version 0.4.
	Origin uint64 `json:"origin,omitempty"`
}

// MaxStampSlots limits VolumeStamp.Slots.
const MaxStampSlots = 64

// VolumeStamp is a note that a node keeps beside a volume's data, and reports to the managers.
type VolumeStamp struct {
	Generation
	Slots []int `json:"slots,omitempty"` // that have used the copy
	// Latest is the Number of these slots' current copy. If it is above Number, this copy was replaced.
	Latest uint64 `json:"latest"`
}

// ExpectedVolume is a volume whose data the cluster has seen on a node.
type ExpectedVolume struct {
	Name string `json:"name"`
	// Generation is the Number of the stamp that the node has reported; 0 if it has reported none.
	Generation uint64 `json:"generation,omitempty"`
}
