using LogCluster.Core;
using LogCluster.Protocol;
using LogCluster.QueueService.Runtime;
using LogCluster.QueueService.Topologies;

namespace LogCluster.QueueService.Clients;

/// <summary>
/// Counts the messages that this node's clients publish, by exchange. As in RabbitMQ, a message counts only for the exchange that its
/// publisher named. An exchange gets a meter with its first message. Thread-safe.
/// </summary>
internal sealed class ExchangeMeters(TopologyCache topology, AmqpContext node)
{
    /// <summary>The meters by exchange id, which is zero for the default exchange of a virtual host.</summary>
    private readonly Dictionary<(string VirtualHost, Uuid Id), (string Name, EventMeter<ExchangeEvent> Meter)> _meters = [];

    /// <summary>The events of all exchanges, including deleted ones.</summary>
    public EventMeter<ExchangeEvent> Total { get; } = new(node.MonotonicMs);

    /// <summary>Counts one published message.</summary>
    /// <param name="exchange">Null for the default exchange.</param>
    public void OnPublished(string virtualHost, AmqpExchange? exchange, int targetCount, bool isMandatory)
    {
        var outcome =
            targetCount > 0 ? ExchangeEvent.PublishOut
            : isMandatory ? ExchangeEvent.ReturnUnroutable
            : ExchangeEvent.DropUnroutable;
        Count(MeterOf(virtualHost, exchange));
        Count(Total);

        void Count(EventMeter<ExchangeEvent> meter)
        {
            meter.Add(ExchangeEvent.PublishIn);
            meter.Add(outcome, Math.Max(1, targetCount));
        }
    }

    /// <summary>Samples the rates, and removes the meters of deleted exchanges and virtual hosts.</summary>
    public void Sample()
    {
        lock (_meters)
        {
            foreach (var ((host, id), (name, meter)) in _meters)
            {
                var exists = id.IsZero
                    ? node.Config.AmqpVirtualHosts.Contains(host, StringComparer.Ordinal)
                    : topology.FindExchange(host, name)?.Id == id;
                if (exists)
                    meter.Sample(node.MonotonicMs);
                else
                    _meters.Remove((host, id));
            }
        }
    }

    public List<SurveyResult.ExchangeFacts> Describe()
    {
        lock (_meters)
        {
            return
            [
                .. from entry in _meters
                let reading = entry.Value.Meter.Read(node.MonotonicMs)
                select new SurveyResult.ExchangeFacts
                {
                    VirtualHost = entry.Key.VirtualHost,
                    Id = entry.Key.Id,
                    Totals = reading.Totals,
                    Rates = reading.Rates,
                },
            ];
        }
    }

    private EventMeter<ExchangeEvent> MeterOf(string virtualHost, AmqpExchange? exchange)
    {
        var key = (virtualHost, exchange?.Id ?? default);
        lock (_meters)
        {
            if (!_meters.TryGetValue(key, out var entry))
                _meters[key] = entry = (exchange?.Name ?? "", new(node.MonotonicMs));
            return entry.Meter;
        }
    }
}
