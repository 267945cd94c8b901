using LogCluster.Core;
using LogCluster.DeliveryEngine.Shipping;

namespace LogCluster.Simulation.Queues;

/// <summary>The bugs that can be injected into the shipper, for queues and for exchanges.</summary>
internal static class InjectedShippingBugs
{
    public sealed class ForgetsSequences : ShippingRules
    {
        public override bool RepeatsSequences => false;
    }

    public sealed class NeverSplits : ShippingRules
    {
        public override bool GivesBack(ErrorCode result) => false;
    }

    public sealed class NeverCompresses : ShippingRules
    {
        public override bool Compresses => false;
    }

    public sealed class TakesErrorsForDeliveries : ShippingRules
    {
        public override bool IsDelivered(ErrorCode result) => true;
    }
}
