package work

import (
	"context"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/rpc"
)

// A backup, a restore, a load and a copy are orders if their call has an ID: see rpc.WithCallID. Without an ID,
// the work ends with its call.

// The procedures for orders. They have no row in pkg/api, so only managers may call them.
var (
	// CallFollowOrder fails with ErrNoOrder if the node does not know the order.
	CallFollowOrder = api.StreamCall[OrderRef, api.BackupProgress]{Path: "/orch.agent/FollowOrder"}
	// CallEndOrders cancels the orders whose IDs begin with the request's.
	CallEndOrders = api.UnaryCall[OrderRef, api.Empty]{Path: "/orch.agent/EndOrders"}
	// CallStoreOrders lists the running orders that use a store. An empty store name lists all running orders.
	CallStoreOrders = api.UnaryCall[api.StoreRequest, []OrderRef]{Path: "/orch.agent/StoreOrders"}
)

// OrderRef names an order.
type OrderRef struct {
	ID string `json:"id"`
}

// Run starts an order of this node's own manager, unless the order is known, and waits for its end.
func (w *Worker) Run(ctx context.Context, what Order, job func(context.Context) error) error {
	return w.orders.run(ctx, what, func(ctx context.Context, _ func(*api.BackupProgress) error) error { return job(ctx) }, nil)
}

// Close ends all orders, so that no task stays paused and no store stays locked after the daemon has stopped.
func (w *Worker) Close() { w.orders.endWithPrefix("") }

func (w *Worker) serveOrders(mux *rpc.Mux) {
	rpc.ServeStream(mux, api.CallTakeBackup, func(ctx context.Context, req *api.TakeRequest, send func(*api.BackupProgress) error) error {
		what := Order{ID: rpc.AttemptOf(ctx).ID}
		for _, v := range req.Volumes {
			what.Stores, what.Volumes = append(what.Stores, v.Store.Name), append(what.Volumes, v.Name)
		}
		return w.orders.run(ctx, what, func(ctx context.Context, send func(*api.BackupProgress) error) error {
			for _, v := range req.Volumes {
				if w.AwaitMirror != nil {
					w.AwaitMirror(ctx, v.Name)
				}
			}
			return w.machine().Take(ctx, req, send)
		}, send)
	})
	serveFilling(w, mux, api.CallStageBackup, w.machine().Stage, func(req *api.StageRequest) Order {
		return Order{Stores: []string{req.Store.Name}, Volumes: []string{req.Scratch}}
	})
	serveFilling(w, mux, api.CallLoadDump, w.machine().Load, func(req *api.LoadDumpRequest) Order {
		return Order{Stores: []string{req.Store.Name}, Volumes: w.scratchOf(req.Task)}
	})
	serveFilling(w, mux, api.CallPullVolume, w.machine().Pull, func(req *api.PullVolumeRequest) Order {
		return Order{Volumes: []string{req.Scratch}}
	})
	rpc.ServeStream(mux, CallFollowOrder, func(ctx context.Context, ref *OrderRef, send func(*api.BackupProgress) error) error {
		return w.orders.run(ctx, Order{ID: ref.ID}, nil, send)
	})
	rpc.Serve(mux, CallEndOrders, func(_ context.Context, ref *OrderRef) (*api.Empty, error) {
		if ref.ID == "" {
			return nil, api.Errorf(api.CodeInvalid, "the request names no order")
		}
		w.orders.endWithPrefix(ref.ID)
		return &api.Empty{}, nil
	})
	rpc.Serve(mux, CallStoreOrders, func(_ context.Context, req *api.StoreRequest) (*[]OrderRef, error) {
		return new(w.orders.onStore(req.Name)), nil
	})
}

// serveFilling adds a procedure that fills a scratch volume. A new order for the volume ends the earlier ones.
func serveFilling[Req any](w *Worker, mux *rpc.Mux, call api.StreamCall[Req, api.Progress], fill func(context.Context, *Req, func(*api.Progress) error) error, describe func(*Req) Order) {
	rpc.ServeStream(mux, call, func(ctx context.Context, req *Req, send func(*api.Progress) error) error {
		what := describe(req)
		what.ID, what.keep = rpc.AttemptOf(ctx).ID, keptScratch
		w.orders.end(func(o *order) bool { return o.ID != what.ID && o.uses(what.Volumes) })
		return w.orders.run(ctx, what, func(ctx context.Context, send func(*api.BackupProgress) error) error {
			return fill(ctx, req, func(p *api.Progress) error { return send(&api.BackupProgress{Progress: *p}) })
		}, func(p *api.BackupProgress) error { return send(&p.Progress) })
	})
}

// scratchOf returns the scratch volume of a loader's task. The loader has the volume's name.
func (w *Worker) scratchOf(loader api.TaskID) []string {
	if view := w.View(); view != nil && view.Tasks[loader] != nil {
		return []string{view.Tasks[loader].ServiceName}
	}
	return nil
}
