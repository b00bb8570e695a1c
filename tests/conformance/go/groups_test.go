// Members of franz-go in groups of both protocols.

package conformance

import (
	"context"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

// protocols are all ways in which franz-go takes part in a group.
var protocols = map[string][]kgo.Opt{
	"range":              {kgo.Balancers(kgo.RangeBalancer())},
	"roundrobin":         {kgo.Balancers(kgo.RoundRobinBalancer())},
	"sticky":             {kgo.Balancers(kgo.StickyBalancer())},
	"cooperative-sticky": {kgo.Balancers(kgo.CooperativeStickyBalancer())},
	"consumer range":     {kgo.Balancers(kgo.RangeBalancer()), kgo.ServerSideBalancer()},
	"consumer uniform":   {kgo.Balancers(kgo.StickyBalancer()), kgo.ServerSideBalancer()},
}

// member polls until its client is closed.
type member struct {
	client *kgo.Client
	guard  sync.Mutex
	owned  []int32
	taken  int
	values []string
}

func join(t *testing.T, group, topic string, options ...kgo.Opt) *member {
	t.Helper()
	one := &member{}
	one.client = client(t, append(options,
		kgo.ConsumerGroup(group),
		kgo.ConsumeTopics(topic),
		kgo.HeartbeatInterval(200*time.Millisecond),
		kgo.FetchMaxWait(200*time.Millisecond),
		kgo.OnPartitionsAssigned(func(_ context.Context, _ *kgo.Client, gained map[string][]int32) {
			one.guard.Lock()
			defer one.guard.Unlock()
			one.owned = append(one.owned, gained[topic]...)
		}),
		// This callback replaces the default one, which commits.
		kgo.OnPartitionsRevoked(func(ctx context.Context, revoking *kgo.Client, revoked map[string][]int32) {
			_ = revoking.CommitUncommittedOffsets(ctx)
			one.release(topic)(ctx, revoking, revoked)
		}),
		kgo.OnPartitionsLost(one.release(topic)),
	)...)
	go one.poll()
	return one
}

func (one *member) release(topic string) func(context.Context, *kgo.Client, map[string][]int32) {
	return func(_ context.Context, _ *kgo.Client, lost map[string][]int32) {
		one.guard.Lock()
		defer one.guard.Unlock()
		one.taken += len(lost[topic])
		isLost := func(partition int32) bool { return slices.Contains(lost[topic], partition) }
		one.owned = slices.DeleteFunc(one.owned, isLost)
	}
}

func (one *member) poll() {
	for {
		fetches := one.client.PollFetches(context.Background())
		if fetches.IsClientClosed() {
			return
		}
		one.guard.Lock()
		one.values = append(one.values, valuesOf(fetches.Records())...)
		one.guard.Unlock()
	}
}

// now is what the member owns, how many partitions it was ever taken, and what it has read.
func (one *member) now() (owned []int32, taken int, values []string) {
	one.guard.Lock()
	defer one.guard.Unlock()
	return slices.Sorted(slices.Values(one.owned)), one.taken, slices.Clone(one.values)
}

// spread waits until every partition is one member's and each has some.
func spread(t *testing.T, partitions int, members ...*member) {
	t.Helper()
	until(t, "partitions spread over the members", func() bool {
		var all []int32
		for _, one := range members {
			owned, _, _ := one.now()
			if len(owned) == 0 {
				return false
			}
			all = append(all, owned...)
		}
		slices.Sort(all)
		return len(all) == partitions && len(slices.Compact(all)) == partitions
	})
}

func TestMembersComeAndGo(t *testing.T) {
	for protocol, options := range protocols {
		t.Run(protocol, func(t *testing.T) {
			t.Parallel()
			topic, group := create(t, 4, nil), unique(t)
			first := join(t, group, topic, options...)
			spread(t, 4, first)
			second := join(t, group, topic, options...)
			spread(t, 4, first, second)

			sent := numbered(400)
			send(t, client(t, kgo.RecordPartitioner(kgo.RoundRobinPartitioner())), topic, sent...)
			until(t, "every record read once", func() bool {
				_, _, found := first.now()
				_, _, more := second.now()
				found = append(found, more...)
				slices.Sort(found)
				return slices.Equal(sent, found)
			})
			_, err := admin(t).DeleteGroup(patient(t), group)
			refused(t, kerr.NonEmptyGroup, err)

			second.client.Close()
			spread(t, 4, first)
			first.client.Close()
			lags, err := admin(t).Lag(patient(t), group)
			check(t, err)
			equal(t, 4, len(lags[group].Lag[topic]), "partitions with a commit")
			equal(t, 0, lags[group].Lag.Total(), "lag of the commits that were left")
			_, err = admin(t).DeleteGroup(patient(t), group)
			check(t, err)
		})
	}
}

func TestAStaticMemberComesBackToItsPartitions(t *testing.T) {
	for _, protocol := range []string{"sticky", "cooperative-sticky", "consumer uniform"} {
		t.Run(protocol, func(t *testing.T) {
			t.Parallel()
			topic, group := create(t, 4, nil), unique(t)
			options := protocols[protocol]
			stays := join(t, group, topic, append(options, kgo.InstanceID("stays"))...)
			spread(t, 4, stays)
			returns := append(options, kgo.InstanceID("returns"))
			leaves := join(t, group, topic, returns...)
			spread(t, 4, stays, leaves)
			wanted, _, _ := leaves.now()
			_, before, _ := stays.now()

			leaves.client.Close()
			again := join(t, group, topic, returns...)
			spread(t, 4, stays, again)
			found, _, _ := again.now()
			equal(t, wanted, found, "partitions of the member that came back")
			_, after, _ := stays.now()
			equal(t, before, after, "partitions taken from the member that stayed")
		})
	}
}
