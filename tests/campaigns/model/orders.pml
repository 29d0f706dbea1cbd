/* Order checks: a sidecar reads the orders of a peer only if their number has changed.

WHAT IS MODELLED
  Operators write two orders to three peers, one write at a time and in any order. Any peer may crash,
  CRASHES times in all. It then loses any of its orders, and its connection to the sidecar ends. Peers
  send no hints. In each check the sidecar asks ASKED peers in turn for the number of their orders, and
  reads the orders of those whose number differs from the one that it remembers. Orders may be written
  and peers may crash between any two of these steps.

THE RULES, AND THE CODE THAT KEEPS THEM
  a check asks at least n - w + 1 peers, so one of them has each
    committed order; the code asks all of them                         core/follower/reading/peer_reads.py: check_orders
  a number is compared only with one from the same connection          core/follower/reading/order_counts.py: is_unchanged
  the remembered number is that of the orders that were read           core/follower/reading/order_counts.py: on_orders

ASSUMED
  Peers are honest, and lose orders only when they crash. Against other peers, each beat names all
  orders; see halt.pml.

SHOWN
  missed    after a check, the sidecar knows each order that W peers have held since the check began
  happened  (to be violated) a check skips the orders of a peer that has some, and both orders are known
*/

#define PEERS 3
#define W 2
#ifndef ASKED
#define ASKED (PEERS - W + 1)
#endif
#ifndef CRASHES
#define CRASHES 1
#endif
#define UNKNOWN 9

#define count(bits) (((bits) & 1) + ((bits) >> 1))
#define holders(bit) (((steady[0] >> (bit)) & 1) + ((steady[1] >> (bit)) & 1) + ((steady[2] >> (bit)) & 1))
#define lacks(bit) (holders(bit) >= W && !((known >> (bit)) & 1))

byte orders[PEERS];           /* bit k: the peer has order k */
byte steady[PEERS];           /* those of them that it has held since the current check began */
byte number[PEERS] = UNKNOWN; /* what the sidecar remembers */
byte known;                   /* bit k: the sidecar has read order k */
byte crashes;
bit missed;
#ifdef HAPPENS
bit skipped, happened;
#endif

proctype Peer(byte me) {
  do
  :: d_step { !(orders[me] & 1) -> orders[me] = orders[me] | 1 }
  :: d_step { !(orders[me] & 2) -> orders[me] = orders[me] | 2 }
  :: atomic { crashes < CRASHES ->
       crashes++;
       if
       :: skip
       :: orders[me] = orders[me] & 1
       :: orders[me] = orders[me] & 2
       :: orders[me] = 0
       fi;
       steady[me] = steady[me] & orders[me];
#ifndef NUMBER_KEPT
       number[me] = UNKNOWN
#endif
     }
  od
}

proctype Sidecar() {
  byte turn, left;
  do
  :: d_step { steady[0] = orders[0]; steady[1] = orders[1]; steady[2] = orders[2]; left = ASKED };
     do
     :: left > 0 ->
          if
          :: d_step { count(orders[turn]) == number[turn] ->
#ifdef HAPPENS
               skipped = skipped || orders[turn]
#else
               skip
#endif
             }
          :: count(orders[turn]) != number[turn] ->
#ifdef NUMBER_AFTERWARDS
               known = known | orders[turn];
               number[turn] = count(orders[turn])
#else
               d_step { known = known | orders[turn]; number[turn] = count(orders[turn]) }
#endif
          fi;
          atomic { turn = (turn + 1) % PEERS; left-- }
     :: else -> break
     od;
     atomic {
       missed = lacks(0) || lacks(1);
#ifdef HAPPENS
       happened = skipped && known == 3;
       assert(!happened);
#endif
       assert(!missed)
     }
  od
}

init {
  atomic { run Peer(0); run Peer(1); run Peer(2); run Sidecar() }
}
