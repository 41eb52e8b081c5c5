#include "chunkserver/service/loop_stand_in.h"

#include <pthread.h>

#include <utility>

namespace cairn::chunkserver {

LoopStandIn::LoopStandIn(net::EventLoop* loop) : loop_(loop), thread_([this] { Run(); }) {}

LoopStandIn::~LoopStandIn() {
  {
    const MutexLock lock(mu_);
    stopping_ = true;
  }
  wake_.NotifyOne();
  thread_.join();
}

bool LoopStandIn::Lend(net::EventLoop::Task task) {
  return loop_->RunReleased([this, task = std::move(task)] {
    {
      const MutexLock lock(mu_);
      ++started_;
      lent_ = true;
      if (!std::exchange(polling_, true)) wake_.NotifyOne();
    }
    task();
    const MutexLock lock(mu_);
    lent_ = false;
  });
}

void LoopStandIn::Run() {
  pthread_setname_np(pthread_self(), "stand-in");
  const MutexLock lock(mu_);
  while (!stopping_ || lent_) {
    const uint64_t seen = started_;
    wake_.WaitFor(mu_, kPeriod);
    if (started_ != seen) continue;
    if (lent_) {
      mu_.unlock();
      loop_->StandIn();
      mu_.lock();
    } else {
      polling_ = false;
      while (!polling_ && !stopping_) wake_.Wait(mu_);
    }
  }
}

}  // namespace cairn::chunkserver
